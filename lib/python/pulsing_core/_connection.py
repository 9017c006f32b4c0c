"""Frames on the socket between Python and its node.

Writing blocks until the socket has taken everything, because the user's code that runs next may
block for long, or change an array that is being sent. The socket is read meanwhile, so the two
sides cannot wait for each other.
"""

import asyncio
import contextlib
import os
import select
import socket
import struct
import time
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Final

from ._errors import PulsingError, protocol_violation
from ._wire import Kind, Limits, text_of, varint

_HEADER: Final = struct.Struct(">IB")
_READ_BYTES: Final = 65_536
# With the usual buffer, both processes sleep and wake many times for each megabyte.
_SEND_BUFFER_BYTES: Final = 1_048_576
# How much longer than its chunk a frame may be.
_FIELD_BYTES: Final = 65_536
_MAX_VARINT_BYTES: Final = 8
# The least time between two reads of `poll`, in seconds.
_POLL_INTERVAL: Final = 0.0005


class Frame:
    """A frame that has arrived, and a position in its fields."""

    __slots__ = ("data", "kind", "lengths", "missing", "position", "segments")

    def __init__(self, kind: int, data: bytes) -> None:
        self.kind = kind
        self.data = data
        self.position = 0
        # Of a large message: the announced lengths, the body and buffers so far, and the bytes
        # that are still to come.
        self.lengths: list[int] | None = None
        self.segments: list[bytearray] = []
        self.missing = 0

    def take(self, length: int) -> bytes:
        start = self.position
        self.position += length
        if self.position > len(self.data):
            raise protocol_violation("a frame is truncated")
        return self.data[start : self.position]

    def varint(self) -> int:
        number = 0
        shift = 0
        try:
            while (byte := self.data[self.position]) >= 0x80:
                self.position += 1
                number |= (byte & 0x7F) << shift
                shift += 7
                if shift >= 7 * _MAX_VARINT_BYTES:
                    raise protocol_violation("a number is too long")
        except IndexError:
            raise protocol_violation("a frame is truncated") from None
        self.position += 1
        return number | byte << shift

    def text(self) -> str:
        return text_of(self.take(self.varint()))

    @property
    def body_bytes(self) -> int:
        """The size of the body that follows the fields, with its buffers."""
        return len(self.data) - self.position if self.lengths is None else sum(self.lengths)


class Connection:
    """Sends frames, and delivers those that arrive in their order. It belongs to one event loop."""

    def __init__(
        self,
        sock: socket.socket,
        limits: Limits,
        loop: asyncio.AbstractEventLoop,
        on_frame: Callable[[Frame], None],
        on_close: Callable[[str], None],
    ) -> None:
        self.is_open = True
        self._socket = sock
        self._limits = limits
        self._threshold = limits.chunk_threshold_bytes
        self._on_frame = on_frame
        self._on_close = on_close
        self._loop = loop
        self._max_frame = 2 * max(limits.chunk_bytes, limits.chunk_threshold_bytes) + _FIELD_BYTES
        self._unparsed = b""
        # A large message that is incomplete holds back the frames behind it.
        self._arrived: deque[Frame] = deque()
        self._incomplete: dict[int, Frame] = {}
        # While a chunk arrives: its message, its size, and the memory for the rest of it.
        self._chunk: tuple[int, int, memoryview] | None = None
        self._unreported_bytes = 0
        self._last_bulk_id = 0
        self._next_poll = 0.0
        self._is_delivering = False
        sock.setblocking(False)
        sock.set_inheritable(False)
        with contextlib.suppress(OSError):  # some systems refuse a size above their limit
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SEND_BUFFER_BYTES)
        _sockets.add(sock)
        self._loop.add_reader(sock.fileno(), self.receive)

    def send(self, kind: int, head: bytes, segments: Sequence[Any] = (b"",)) -> int:
        """Sends a frame: its fields, and the result of `encode`. Does nothing after the end.

        Returns the size of the body with its buffers.
        """
        body = segments[0]
        size = len(body)
        if size >= self._threshold or len(segments) > 1:
            self._send_large(kind, head, segments)
            return sum(map(len, segments))
        self._write(_HEADER.pack(len(head) + size + 1, kind) + head + body)
        return size

    def poll(self) -> None:
        """Reads what has arrived, for code that keeps the event loop from doing so."""
        if time.monotonic() >= self._next_poll:
            self.receive()

    def receive(self) -> None:
        """Reads once, and delivers the frames that are complete."""
        self._read()
        self._deliver()

    def wait(self) -> None:
        """Blocks until something has arrived, and delivers it."""
        is_ready = bool(self._arrived) and self._arrived[0].missing == 0  # read during a write
        if self.is_open and not is_ready and self._unreported_bytes == 0:
            self._select(select.POLLIN)
        self.receive()

    def close(self, why: str) -> None:
        if not self.is_open:
            return
        self.is_open = False
        self._loop.remove_reader(self._socket.fileno())
        self._socket.close()
        self._arrived.clear()
        self._incomplete.clear()
        self._on_close(why)

    def _send_large(self, kind: int, head: bytes, segments: Sequence[Any]) -> None:
        self._last_bulk_id += 1
        bulk_id = varint(self._last_bulk_id)
        lengths = b"".join(varint(len(segment)) for segment in segments)
        self.send(Kind.BULK, bulk_id + varint(len(segments)) + lengths + bytes([kind]) + head)
        step = self._limits.chunk_bytes
        for segment in segments:
            whole = memoryview(segment)
            for start in range(0, len(whole), step):
                chunk = whole[start : start + step]
                self._write(_HEADER.pack(len(bulk_id) + len(chunk) + 1, Kind.CHUNK) + bulk_id)
                self._write(chunk)

    def _write(self, data: bytes | memoryview) -> None:
        while self.is_open:
            try:
                sent = self._socket.send(data)
            except BlockingIOError:
                sent = 0
            except OSError as error:
                self.close(str(error))
                return
            if sent == len(data):
                return
            data = memoryview(data)[sent:]
            if self._select(select.POLLIN | select.POLLOUT) & select.POLLIN:
                self._read()
                self._loop.call_soon(self._deliver)  # not now: its answers would split this frame

    def _select(self, events: int) -> int:
        poller = select.poll()
        poller.register(self._socket, events)
        return poller.poll()[0][1]

    def _read(self) -> None:
        """Reads once. It neither writes nor delivers, so it may run in the middle of a write."""
        if not self.is_open:
            return
        self._next_poll = time.monotonic() + _POLL_INTERVAL
        try:
            if self._chunk is None:
                data = self._socket.recv(_READ_BYTES)
                count = len(data)
                self._parse(self._unparsed + data)
            else:
                count = self._socket.recv_into(self._chunk[2])
                self._advance_chunk(*self._chunk, count)
            if count == 0:
                self.close("the node has closed it")
        except BlockingIOError:
            pass
        except (OSError, PulsingError) as error:
            self.close(str(error))

    def _deliver(self) -> None:
        if self._is_delivering:
            return
        self._is_delivering = True
        try:
            if self._unreported_bytes > 0:
                taken = varint(self._unreported_bytes)
                self._unreported_bytes = 0
                self.send(Kind.TAKEN, taken)
            arrived = self._arrived
            while arrived and arrived[0].missing == 0:
                self._on_frame(arrived.popleft())
        except PulsingError as error:
            self.close(str(error))
        finally:
            self._is_delivering = False

    def _parse(self, data: bytes) -> None:
        start = 0
        while len(data) - start >= _HEADER.size:
            length, kind = _HEADER.unpack_from(data, start)
            if not 0 < length <= self._max_frame:
                raise protocol_violation(f"a frame has {length} bytes")
            first = start + _HEADER.size
            end = first + length - 1
            # A chunk is begun as soon as its id is there. Its rest is read straight into its place.
            needed = min(end, first + _MAX_VARINT_BYTES) if kind == Kind.CHUNK else end
            if needed > len(data):
                break
            frame = Frame(kind, data[first:end])
            start = end
            if kind < Kind.BULK:
                self._arrived.append(frame)
            elif kind == Kind.BULK:
                self._announce(frame)
            elif kind == Kind.CHUNK:
                self._begin_chunk(frame, length - 1)
            elif kind == Kind.DROP:
                dropped = self._incomplete.pop(frame.varint(), None)
                if dropped is not None:
                    self._arrived.remove(dropped)
        self._unparsed = data[start:]

    def _announce(self, frame: Frame) -> None:
        bulk_id = frame.varint()
        lengths = [frame.varint() for _ in range(frame.varint())]
        is_valid = bulk_id not in self._incomplete and min(lengths, default=0) > 0
        if not is_valid or sum(lengths) > self._limits.max_message_bytes:
            raise protocol_violation("a large message is malformed or too large")
        frame.kind = frame.take(1)[0]
        frame.lengths = lengths
        frame.missing = sum(lengths)
        self._incomplete[bulk_id] = frame
        self._arrived.append(frame)

    def _begin_chunk(self, frame: Frame, length: int) -> None:
        bulk_id = frame.varint()
        size = length - frame.position
        message = self._incomplete.get(bulk_id)
        if message is None or message.lengths is None:
            raise protocol_violation("a chunk belongs to no message")
        opened = len(message.segments)
        room = message.missing - sum(message.lengths[opened:])
        if room == 0:
            room = message.lengths[opened]
            message.segments.append(bytearray(room))
        if size > room:
            raise protocol_violation("a chunk is too long")
        place = memoryview(message.segments[-1])[-room:][:size]
        present = memoryview(frame.data)[frame.position :]
        place[: len(present)] = present
        self._advance_chunk(bulk_id, size, place, len(present))

    def _advance_chunk(self, bulk_id: int, size: int, place: memoryview, count: int) -> None:
        if count < len(place):
            self._chunk = (bulk_id, size, place[count:])
            return
        self._chunk = None
        self._unreported_bytes += size
        message = self._incomplete[bulk_id]
        message.missing -= size
        if message.missing == 0:
            del self._incomplete[bulk_id]


# A forked child must not keep a socket open, or the node would not see the end of its parent.
_sockets: weakref.WeakSet[socket.socket] = weakref.WeakSet()


def _close_sockets() -> None:
    for sock in _sockets:
        sock.close()


os.register_at_fork(after_in_child=_close_sockets)
