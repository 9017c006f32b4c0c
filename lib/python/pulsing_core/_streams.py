"""Both ends of a stream. The consumer gives the producer credit as it reads."""

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, Final

from ._encoder import encode
from ._torch_modes import OuterModes
from ._wire import Kind, varint

if TYPE_CHECKING:
    from ._calls import IncomingCall
    from ._link import Link

# Seconds for which a producer that never waits may run before other calls get their turn.
_TIME_SLICE: Final = 0.001


class Stream:
    """The items that an actor sends. Read them once, with `async for`.

    The producer is stopped by `aclose`, by leaving the loop, and when nothing refers to the stream.
    """

    def __init__(self, receiver: Receiver) -> None:
        self._receiver = receiver

    async def __aiter__(self) -> AsyncIterator[Any]:
        try:
            while (item := await self._receiver.next_item()) is not _END:
                yield item
        finally:
            self._receiver.stop_soon()

    async def __anext__(self) -> Any:
        item = await self._receiver.next_item()
        if item is _END:
            raise StopAsyncIteration
        return item

    async def aclose(self) -> None:
        """Stops the producer."""
        self._receiver.stop_soon()

    def __del__(self) -> None:
        self._receiver.stop_soon()


_END: Final = object()


class Receiver:
    """Keeps the items of a stream until they are read: at most one window of them."""

    def __init__(self, link: Link, stream_id: int) -> None:
        self._link = link
        self._id = stream_id
        self._items: deque[tuple[Any, int]] = deque()
        self._changed = asyncio.Event()
        self._is_over = False
        self._error: Exception | None = None
        # What was read since the last credit.
        self._read_items = 0
        self._read_bytes = 0

    def add(self, item: Any, size: int) -> None:
        self._items.append((item, size))
        self._changed.set()

    def end(self, error: Exception | None = None) -> None:
        self._link.receivers.pop(self._id, None)
        self._is_over = True
        self._error = error
        self._changed.set()

    def stop(self, error: Exception | None = None) -> None:
        if not self._is_over:
            self.end(error)
            self._link.connection.send(Kind.STOP, varint(self._id))

    def stop_soon(self) -> None:
        """Can be called from any thread, and by the garbage collector."""
        if not self._is_over:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self._link.loop.call_soon_threadsafe(self.stop)

    async def next_item(self) -> Any:
        return await self._link.on_loop(self._next_item())

    async def _next_item(self) -> Any:
        while not self._items:
            if self._is_over:
                error = self._error
                self._error = None
                if error is not None:
                    raise error
                return _END
            self._changed.clear()
            await self._changed.wait()
        item, size = self._items.popleft()
        self._give_credit(size)
        return item

    def _give_credit(self, size: int) -> None:
        self._read_items += 1
        self._read_bytes += size
        limits = self._link.limits
        is_due = (
            2 * self._read_items >= limits.stream_window_items
            or 2 * self._read_bytes >= limits.stream_window_bytes
        )
        if is_due and not self._is_over:
            credit = varint(self._read_items) + varint(self._read_bytes)
            self._read_items = 0
            self._read_bytes = 0
            self._link.connection.send(Kind.CREDIT, varint(self._id) + credit)


class Producer:
    """Sends the items of a generator for as long as it has credit."""

    def __init__(self, link: Link, stream_id: int, call: IncomingCall) -> None:
        self.call = call
        self._link = link
        self._id = varint(stream_id)
        self._sequence = 0
        self._credit_items = link.limits.stream_window_items
        self._credit_bytes = link.limits.stream_window_bytes
        self._granted = asyncio.Event()
        self._pause_at = 0.0

    def grant(self, items: int, size: int) -> None:
        self._credit_items += items
        self._credit_bytes += size
        self._granted.set()

    @property
    def head(self) -> bytes:
        """The fields of the next `item`, `end` or `fault`."""
        return self._id + varint(self._sequence)

    async def send_all(self, source: Any) -> None:
        """Sends the items, and closes the source however this ends."""
        self._pause_at = time.monotonic() + _TIME_SLICE
        if isinstance(source, Iterator):
            modes = OuterModes()
            try:
                for item in source:
                    if self._send(item):
                        await modes.hold_during(self._pause())
            finally:
                if hasattr(source, "close"):
                    source.close()
            return
        iterator = aiter(source)
        try:
            async for item in iterator:
                if self._send(item):
                    await self._pause()
        finally:
            if hasattr(iterator, "aclose"):
                await iterator.aclose()

    def _send(self, item: Any) -> bool:
        """Returns whether the producer has to pause."""
        link = self._link
        head = self._id + varint(self._sequence)  # not the properties: they cost a tenth of an item
        segments = encode(item, link.limits)
        self._credit_bytes -= link.connection.send(Kind.ITEM, head, segments)
        self._credit_items -= 1
        self._sequence += 1
        if self._credit_items <= 0 or self._credit_bytes <= 0:
            return True
        return time.monotonic() >= self._pause_at

    async def _pause(self) -> None:
        self._link.connection.poll()  # a stop must be seen before the next item is computed
        await asyncio.sleep(0)
        while not self._has_credit and not self.call.is_cancelled:
            self._granted.clear()
            await self._granted.wait()
        if self.call.is_cancelled:  # also if the generator has caught the first CancelledError
            raise asyncio.CancelledError
        self._pause_at = time.monotonic() + _TIME_SLICE

    @property
    def _has_credit(self) -> bool:
        return self._credit_items > 0 and self._credit_bytes > 0
