"""`python -m pulsing_core`: the command `pulsing`, which runs classes with this interpreter."""

import sys

from ._child_node import become_command
from ._errors import PulsingError

if __name__ == "__main__":
    try:
        become_command(sys.argv[1:])
    except PulsingError as error:
        sys.exit(f"pulsing: {error}")
