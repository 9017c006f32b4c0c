"""Python objects as actors of a Pulsing cluster.

Inside an actor that `pul.python` has started, this package is there without an installation.
Other programs join a cluster with `init` or `bootstrap`.
"""

from ._calls import Context, context
from ._errors import PulsingBusinessError, PulsingError
from ._node import bootstrap, init, mount, resolve, shutdown, unmount
from ._proxy import Call, Proxy
from ._streams import Stream

__all__ = [
    "Call",
    "Context",
    "Proxy",
    "PulsingBusinessError",
    "PulsingError",
    "Stream",
    "bootstrap",
    "context",
    "init",
    "mount",
    "resolve",
    "shutdown",
    "unmount",
]
