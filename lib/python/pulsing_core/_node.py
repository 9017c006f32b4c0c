"""The node of this process: the one that has spawned it, or one that `init` has started."""

import asyncio
import concurrent.futures
import logging
import os
import sys
import threading
from collections.abc import Mapping, Sequence
from typing import Final, Literal

from ._calls import Process, ServedObject
from ._child_node import ChildNode, start_node
from ._errors import PulsingError
from ._link import Link
from ._proxy import Proxy

# Seconds for which `bootstrap` tries by default, as in TypeScript.
_BOOTSTRAP_TIMEOUT: Final = 600.0

_link: Link | None = None
# The node that this program has started.
_child: ChildNode | None = None
# Held while a node starts, so that a program gets only one.
_starting = threading.Lock()


async def init(
    addr: str | None = None,
    *,
    seeds: Sequence[str] | None = None,
    passphrase: str | Literal[False] | None = None,
    head_addr: str | None = None,
    is_head_node: bool | None = None,
    labels: Mapping[str, str] | None = None,
) -> str | None:
    """Starts a node as a child process, and joins the cluster of `seeds` or of `head_addr`.

    Mounted methods run on the event loop that awaits this. The node leaves the cluster at
    `shutdown`, and when that loop or the program ends. It also reads the variables `PULSING_*`.

    Without `addr` the node is a visitor: it calls the actors of the cluster, but no other node
    finds what it mounts. Beyond loopback it needs a `passphrase`, or `False` if you trust every
    host that reaches it.

    Returns the address of the node, or `None` if it does not listen.
    """
    if isinstance(seeds, str):
        raise TypeError(f'Cannot use "{seeds}" as "seeds": expected a list of addresses')
    given = {
        "addr": addr,
        "seeds": None if seeds is None else list(seeds),
        "passphrase": passphrase,
        "headAddr": head_addr,
        "isHeadNode": is_head_node,
        "labels": None if labels is None else dict(labels),
    }
    options = {name: value for name, value in given.items() if value is not None}
    if _is_running() or not _starting.acquire(blocking=False):
        raise PulsingError(
            "Cannot initialize: this process has a node already", "already-initialized"
        )
    try:
        # If this is cancelled, the socket is dropped with the result, and so the node ends.
        child = await asyncio.to_thread(start_node, {"init": options}, {})
        _attach(child)
    finally:
        _starting.release()
    return child.addr


def bootstrap(
    *, ray: bool | None = None, torchrun: bool | None = None, wait_timeout: float | None = None
) -> bool:
    """Starts a node, and joins the processes that Ray or torchrun has started.

    Blocks for up to `wait_timeout` seconds, by default ten minutes. Mounted methods then run on one
    background thread. `ray=False` or `torchrun=False` rules a launcher out.

    Returns whether the process has a node now. If not, the reason is logged. Raises if a variable
    is wrong, or if `PULSING_PASSPHRASE` is missing.
    """
    seconds = _BOOTSTRAP_TIMEOUT if wait_timeout is None else wait_timeout
    given = {"ray": ray, "torchrun": torchrun, "waitTimeoutMs": seconds * 1_000}
    variables = {} if ray is False else _ray_variables()
    if variables and "RANK" not in os.environ:
        given["ray"] = True  # a driver has connected to Ray, but was not started by it
    options = {name: value for name, value in given.items() if value is not None}
    with _starting:
        if _is_running():
            return True
        try:
            child = start_node({"bootstrap": options}, variables)
        except PulsingError as error:
            if error.kind in ("spawn-failed", "system"):  # "system": a setting is wrong
                raise
            logging.getLogger("pulsing").warning("no other process was joined: %s", error)
            return False
        attached: concurrent.futures.Future[None] = concurrent.futures.Future()
        serve = _serve_in_background(child, attached)
        threading.Thread(target=asyncio.run, args=[serve], name="pulsing", daemon=True).start()
        attached.result()
    return True


def mount(instance: object, *, name: str, public: bool = True) -> None:
    """Makes an existing object an actor, whose public methods the cluster can call.

    Calls may arrive as soon as this returns. The actor is never restarted, and its hooks do not
    run. With `public=False` only this process finds the name.
    """
    link = _child_link("mount an object")
    path = _path_of(name)
    served = ServedObject(instance, path)
    # An object that has the name already stays in place: the node refuses this one.
    is_new = link.objects.setdefault(path, served) is served
    try:
        link.ask_blocking("mount", [path, type(instance).__name__, served.forms, public])
    except BaseException:
        if is_new:
            del link.objects[path]
        raise
    link.objects[path] = served  # also in place of one whose actor the cluster has stopped


def unmount(name: str) -> None:
    """Ends the actor of a mounted object. Its running calls fail. Does nothing if there is none."""
    path = _path_of(name)
    if _link is not None and _is_running() and path in _link.objects:
        _link.ask_blocking("unmount", [path])
        _link.objects.pop(path, None)


async def resolve(name: str, *, timeout: float | None = None) -> Proxy:
    """Finds an actor by name, and waits up to `timeout` seconds for it to appear.

    When that actor is gone, the proxy switches to another one of the name.
    """
    link = _running_link("resolve a name")
    found: Proxy = await link.ask("resolve", [name, (timeout or 0) * 1_000])
    return Proxy(link, found._fields, name)


async def shutdown() -> None:
    """Lets running calls finish, leaves the cluster, and waits for the end of the node."""
    child = _child
    if not _is_running():
        return
    link = _child_link("shut down")
    assert child is not None  # `_child_link` has checked it
    try:
        await link.ask("shutdown", [])
    finally:
        await link.on_loop(_close(link))
    await asyncio.to_thread(child.process.wait)


def use_link(link: Link) -> None:
    global _link
    _link = link


def _attach(child: ChildNode) -> Link:
    global _child
    link = Link(child.sock, child.limits, asyncio.get_running_loop())
    _child = child
    link.objects["process"] = ServedObject(Process())
    use_link(link)
    # The loop cancels its tasks when it ends. Nobody would answer the node after that.
    keeper = link.loop.create_task(link.closed.wait())
    keeper.add_done_callback(lambda _: link.connection.close("its event loop has ended"))
    link.tasks.add(keeper)
    return link


async def _serve_in_background(child: ChildNode, attached: concurrent.futures.Future[None]) -> None:
    link = _attach(child)
    attached.set_result(None)
    await link.closed.wait()


async def _close(link: Link) -> None:
    link.connection.close("it was shut down")


def _ray_variables() -> dict[str, str]:
    """Tells the node where Ray is, if this process is connected to it."""
    ray = sys.modules.get("ray")
    if ray is None or not ray.is_initialized():
        return {}
    return {"RAY_ADDRESS": ray.get_runtime_context().gcs_address}


def _path_of(name: str) -> str:
    return name if "/" in name else f"actors/{name}"


def _is_running() -> bool:
    return _link is not None and _link.connection.is_open


def _running_link(action: str) -> Link:
    if _link is None or not _is_running():
        why = "this process has no node, call init() or bootstrap() first"
        raise PulsingError(f"Cannot {action}: {why}", "not-initialized")
    return _link


def _child_link(action: str) -> Link:
    link = _running_link(action)
    if _child is None:
        why = "this process belongs to an actor that its node has spawned"
        raise PulsingError(f"Cannot {action}: {why}", "unsupported")
    return link


def _forget_node() -> None:
    """The link of the parent is closed in a forked child, which may start a node of its own."""
    global _link, _child, _starting
    _link = None
    _child = None
    _starting = threading.Lock()


os.register_at_fork(after_in_child=_forget_node)
