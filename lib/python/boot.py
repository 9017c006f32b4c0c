"""The first code of an actor's process: installs `pulsing_core` as the node sends it.

Any version of Python must be able to parse this file, so that the node can name one that is too
old.
"""

import sys

if sys.path[0] == "":  # files of the working directory must not hide the standard library
    del sys.path[0]

import os

# The descriptor of the socket to the node.
LINK = 3
# The exit code that `python_process.ts` explains.
NO_WRITABLE_FOLDER = 73

version = sys.version.split()[0]
os.write(LINK, (" ".join([str(os.getpid()), version, sys.executable]) + "\n").encode("utf-8"))
if sys.version_info < (3, 14):
    sys.exit(1)

import atexit
import hashlib
import json
import shutil
import socket
import stat
import tempfile


def check_private(path):
    """Raises if another user could have put code there, as when the home is /tmp."""
    found = os.lstat(path)
    is_open = found.st_mode & stat.S_IWOTH and not found.st_mode & stat.S_ISVTX
    if is_open or found.st_uid not in (0, os.geteuid()):
        raise PermissionError(path)
    if path != os.path.dirname(path):
        check_private(os.path.dirname(path))


def install(folder, files):
    """Writes the package to a folder, where the children of `multiprocessing` find it too."""
    package = os.path.join(folder, "pulsing_core")
    os.makedirs(package, 0o700, exist_ok=True)
    for name, text in files.items():
        path = os.path.join(package, name)
        if not os.path.exists(path):
            descriptor, draft = tempfile.mkstemp(dir=package)
            with open(descriptor, "w", encoding="utf-8") as file:
                file.write(text)
            os.replace(draft, path)  # other processes may do the same at this moment
    sys.path.insert(0, folder)


def receive(length):
    data = b""
    while len(data) < length:
        part = link.recv(length - len(data))
        if not part:
            sys.exit(1)
        data += part
    return data


link = socket.socket(fileno=LINK)
link.setblocking(True)
link.set_inheritable(False)
setup = json.loads(receive(int.from_bytes(receive(4), "big")))
digest = hashlib.sha256(json.dumps(setup["files"]).encode()).hexdigest()[:16]
cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
try:
    cached = os.path.realpath(os.path.join(cache, "pulsing", "python-" + digest))
    os.makedirs(cached, 0o700, exist_ok=True)
    check_private(cached)
    install(cached, setup["files"])
except OSError:  # many containers have no home that can be written
    try:
        temporary = tempfile.mkdtemp(prefix="pulsing-")
        atexit.register(shutil.rmtree, temporary, True)
        install(temporary, setup["files"])
    except OSError:
        sys.exit(NO_WRITABLE_FOLDER)

from pulsing_core._actor_process import main

main(link, setup["limits"], *sys.argv[1:])
