"""Proxies of actors, and their calls."""

from __future__ import annotations  # or `inspect.signature` would look for `Link`

from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from typing import TYPE_CHECKING, Any

from ._errors import PulsingError
from ._streams import Stream
from ._wire import Reference

if TYPE_CHECKING:
    from ._link import Link


class Proxy(Reference):
    """An actor on any node. Each public name is one of its methods, with arguments by position."""

    def __init__(self, link: Link, fields: list[Any], name: str | None = None) -> None:
        super().__init__(fields)
        self._link = link
        # With a name, calls go to another actor of that name when this one is gone.
        self._name = name

    def __getattr__(self, method: str) -> Callable[..., Call]:
        if method.startswith("_"):
            raise AttributeError(f'Cannot call "{method}": names that start with "_" are private')

        def call(*args: Any, **named: Any) -> Call:
            if named:
                raise TypeError(f'Cannot call "{method}" with named arguments: pass them in order')
            return Call(self, method, args)

        return call

    def __repr__(self) -> str:
        _form, actor_id, _node_id, path, *_ = self._fields
        return f"<pulsing_core.Proxy {path or actor_id}>"


class Call(Coroutine[Any, Any, Any]):
    """A call that is sent when it is awaited, or iterated with `async for`.

    It is given up when its task is cancelled, for example by `asyncio.wait_for`.
    """

    def __init__(self, proxy: Proxy, method: str, args: tuple[Any, ...]) -> None:
        self._method = method
        coroutine: Any = proxy._link.ask("call", [proxy, proxy._name, method, args])
        coroutine.__qualname__ = method  # for Python's warning that it was never awaited
        self._coroutine: Coroutine[Any, Any, Any] = coroutine

    def __await__(self) -> Generator[Any, None, Any]:
        return self._coroutine.__await__()

    async def __aiter__(self) -> AsyncIterator[Any]:
        stream = await self
        if not isinstance(stream, Stream):
            why = "it is not a stream, await it instead"
            raise PulsingError(
                f'Cannot iterate the answer of "{self._method}": {why}', "unsupported"
            )
        try:
            async for item in stream:
                yield item
        finally:
            await stream.aclose()

    # These make it a coroutine, which `asyncio.create_task` and `asyncio.run` demand.

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()
