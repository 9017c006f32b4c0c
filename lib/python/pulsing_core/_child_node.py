"""Starts a node as a child process of a Python program."""

import contextlib
import json
import os
import platform
import select
import shlex
import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn

from ._errors import PulsingError
from ._wire import Limits

# Seconds between two looks at whether the process has ended before it has connected.
_CHECK_INTERVAL: Final = 0.1
_ADVICE: Final = 'install Deno, or name a runtime in PULSING_COMMAND, such as "bun"'


class ChildNode(NamedTuple):
    """A node that has joined its cluster. It shuts down when the socket closes."""

    process: subprocess.Popen[bytes]
    sock: socket.socket
    limits: Limits
    addr: str | None


def start_node(request: dict[str, Any], variables: dict[str, str]) -> ChildNode:
    """Blocks until the node has done what `request` says; see `lib/python/child_node.ts`."""
    # A socket with a path also reaches a runtime behind a wrapper such as npx.
    with (
        tempfile.TemporaryDirectory(prefix="pulsing-") as folder,
        socket.socket(socket.AF_UNIX) as listener,
    ):
        path = os.path.join(folder, "link")
        listener.bind(path)
        listener.listen()
        runtime, options, lib = _runtime()
        command = [*runtime, *options, str(lib / "python" / "child_node.ts"), path]
        try:
            process = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                env=os.environ | variables,
                start_new_session=True,  # Ctrl-C is for the program, which may still need its node
            )
        except OSError as error:
            raise _cannot_run(command[0], error) from error
        try:
            return _connect(process, listener, request)
        except BaseException:
            process.kill()
            process.wait()
            raise


def become_command(args: list[str]) -> NoReturn:
    """Replaces this process with the command `pulsing`, which so gets its signals."""
    runtime, options, lib = _runtime()
    command = [*runtime, *options, str(lib / "cli" / "mod.ts"), *args]
    variables = {
        "PULSING_PYTHON": os.environ.get("PULSING_PYTHON") or sys.executable,
        "PULSING_RUNTIME_ARGS": json.dumps(options),  # `--watch` starts the runtime again
    }
    try:
        os.execvpe(command[0], command, os.environ | variables)
    except OSError as error:
        raise _cannot_run(command[0], error) from error


def _connect(
    process: subprocess.Popen[bytes], listener: socket.socket, request: dict[str, Any]
) -> ChildNode:
    poller = select.poll()
    poller.register(listener, select.POLLIN)
    while not poller.poll(_CHECK_INTERVAL * 1_000):
        if process.poll() is not None:
            raise _failed(f"its runtime exited with code {process.returncode}; {_ADVICE}")
    sock, _ = listener.accept()
    make_output_blocking()
    try:
        sock.settimeout(None)
        process_facts = {"pid": os.getpid(), "version": platform.python_version()}
        sock.sendall(json.dumps(request | process_facts).encode() + b"\n")
        with sock.makefile("rb") as lines:  # nothing follows the line until Python asks
            line = lines.readline()
        if not line:
            raise _failed(f"its runtime exited with code {process.wait()}")
        answer = json.loads(line)
        if "error" in answer:
            raise PulsingError(**answer["error"])
        return ChildNode(process, sock, Limits(**answer["limits"]), answer.get("addr"))
    except BaseException:
        sock.close()
        raise


def make_output_blocking() -> None:
    """Undoes what Node does to the output that it shares with Python; `print` needs it blocking."""
    for descriptor in (1, 2):
        with contextlib.suppress(OSError):  # it is closed
            os.set_blocking(descriptor, True)


def _runtime() -> tuple[list[str], list[str], Path]:
    """The command of the runtime, its options, and the folder with the code of a node."""
    package = Path(__file__).parent
    is_installed = (package / "node").is_dir()
    root = package / "node" if is_installed else package.parents[2]  # a checkout
    runtime = shlex.split(os.environ.get("PULSING_COMMAND", "")) or ["deno"]
    name = os.path.basename(runtime[-1]).partition("@")[0]
    if name in ("bun", "bun.exe"):
        options = ["run", "--install=fallback"]
    elif name == "node":
        if is_installed:
            raise _failed(f"Node cannot fetch the npm packages that it needs; {_ADVICE}")
        options = []
    else:
        # The npm packages go into Deno's cache, since the folder of this package may be read-only.
        options = ["run", "-A", "-q", "--no-lock", "--node-modules-dir=none"]
        options += ["--config", str(root / "deno.json")]
    return runtime, options, root / "lib"


def _cannot_run(program: str, error: OSError) -> PulsingError:
    return _failed(f'"{program}" cannot be run: {error.strerror}; {_ADVICE}')


def _failed(why: str) -> PulsingError:
    return PulsingError(f"Cannot start a node: {why}", "spawn-failed")
