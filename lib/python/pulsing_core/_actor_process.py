"""The process of an actor that `pul.python` has spawned."""

import asyncio
import contextlib
import fcntl
import importlib.machinery
import importlib.util
import inspect
import os
import platform
import select
import signal
import socket
import sys
from pathlib import Path
from typing import Any

from . import _node
from ._calls import Process, ServedObject
from ._child_node import make_output_blocking
from ._errors import PulsingError
from ._link import Link
from ._wire import Limits


def main(sock: socket.socket, limits: dict[str, int], file: str, class_name: str) -> None:
    _end_with_node()
    make_output_blocking()
    sys.argv = [file]
    loaded: type | PulsingError
    # Outside of the event loop, since the top level of a module may run a loop of its own.
    try:
        loaded = _load_class(Path(file), class_name)
    except PulsingError as error:
        loaded = error
    asyncio.run(_serve(sock, Limits(**limits), loaded))


async def _serve(sock: socket.socket, limits: Limits, loaded: type | PulsingError) -> None:
    link = Link(sock, limits)
    _node.use_link(link)
    control = _Control(link, loaded)
    link.objects["process"] = ServedObject(control)
    await link.closed.wait()
    if not control.is_stopped:
        os.killpg(0, signal.SIGKILL)  # the node is gone


class _Control(Process):
    """Starts and stops the object."""

    def __init__(self, link: Link, loaded: type | PulsingError) -> None:
        self.is_stopped = False
        self._link = link
        self._loaded = loaded
        self._instance: object = None

    async def start(self, label: str, args: list[Any]) -> dict[str, str]:
        """Makes the object, and returns how each of its methods is declared."""
        if isinstance(self._loaded, PulsingError):
            raise self._loaded
        try:
            self._instance = self._loaded(*args)
            await self._run_hook("on_start")
        except ImportError as error:
            raise _import_failed(self._loaded.__name__, error) from error
        served = ServedObject(self._instance, label)
        self._link.objects["actor"] = served
        return served.forms

    async def stop(self) -> None:
        """Runs `on_stop`. The process exits after the answer."""
        try:
            await self._run_hook("on_stop")
        finally:
            self.is_stopped = True
            self._link.loop.call_soon(self._link.closed.set)

    async def _run_hook(self, name: str) -> None:
        hook = getattr(self._instance, name, None)
        result = hook() if callable(hook) else None
        if inspect.isawaitable(result):
            await result


def _load_class(file: Path, class_name: str) -> type:
    if not file.is_file():
        raise _spawn_failed(class_name, f'there is no file "{file}"')
    sys.path.insert(0, str(file.parent))  # as for a script, its neighbours can be imported
    name = f"{file.stem}_actor" if file.stem in sys.modules else file.stem
    loader = importlib.machinery.SourceFileLoader(name, str(file))
    spec = importlib.util.spec_from_file_location(name, file, loader=loader)
    assert spec is not None  # there is always one with a loader
    module = importlib.util.module_from_spec(spec)
    sys.modules[name] = module
    try:
        loader.exec_module(module)
    except Exception as error:
        raise _import_failed(class_name, error) from error
    found = getattr(module, class_name, None)
    if isinstance(found, type):
        return found
    classes = [
        f'"{key}"'
        for key, value in vars(module).items()
        if isinstance(value, type) and value.__module__ == name
    ]
    others = f"only {', '.join(classes)}" if classes else "and no other one"
    raise _spawn_failed(class_name, f'"{file}" has no such class, {others}')


def _import_failed(class_name: str, error: Exception) -> PulsingError:
    interpreter = f'Python {platform.python_version()} at "{sys.executable}"'
    why = f"the import failed in {interpreter} with {type(error).__name__}: {error}"
    if isinstance(error, ModuleNotFoundError):
        why += (
            "; install its package for that interpreter, or choose another one with the option "
            '"python" or PULSING_PYTHON'
        )
    return _spawn_failed(class_name, why)


def _spawn_failed(class_name: str, why: str) -> PulsingError:
    return PulsingError(f'Cannot start Python class "{class_name}": {why}', "spawn-failed")


def _end_with_node() -> None:
    """Has Linux kill the process group when the node's end of stdin closes.

    That needs no code of this process to run, so it also works while C code holds the GIL.
    """
    lifeline = os.dup(0)
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
    if sys.platform != "linux":
        return
    with contextlib.suppress(OSError):  # some sandboxes lack it; the end of the link remains
        fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpgrp())
        fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(lifeline, fcntl.F_SETFL, fcntl.fcntl(lifeline, fcntl.F_GETFL) | os.O_ASYNC)
    if select.select([lifeline], [], [], 0)[0]:  # it had closed before
        os.killpg(0, signal.SIGKILL)
