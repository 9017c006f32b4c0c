"""The link to the node: calls, answers and streams in both directions.

It is the protocol between nodes without its handshake. The node is the dialler, so the calls and
streams of Python have the even ids.
"""

import asyncio
import contextvars
import math
import socket
import threading
from collections.abc import Callable, Coroutine
from typing import Any, Final

from ._calls import TRACESTATE_HEADER, USER_HEADER, IncomingCall, ServedObject, current_call
from ._connection import Connection, Frame
from ._decoder import decode
from ._encoder import encode
from ._errors import PulsingError, failure_of, not_decodable, protocol_violation
from ._proxy import Proxy
from ._streams import Producer, Receiver, Stream
from ._wire import Flag, Kind, Limits, text_field, text_of, varint

# The one target that Python calls: the node passes calls on to actors.
_NODE: Final = b"\0" + text_field("node")
_TRACE_BYTES: Final = 25
# Seconds after an inherited deadline at which a call fails, so that the outer call fails first.
_GRACE: Final = 0.01
# An error record that is too large or cannot be encoded is sent with this much of its message.
_SHORT_MESSAGE: Final = 1_000


class Link:
    """Serves Python objects to the node, and sends it calls. It belongs to one event loop."""

    def __init__(
        self, sock: socket.socket, limits: Limits, loop: asyncio.AbstractEventLoop
    ) -> None:
        self.limits = limits
        self.loop = loop
        # Runs the call of a `def` when its turn has come.
        self.run_def: Callable[[Callable[[], None]], None] = lambda function: function()
        # Each call starts with a copy of these context variables.
        self.variables = contextvars.copy_context()
        # Whether a call waits until the calls that were given up have cleaned up.
        self.is_sequential = False
        self.objects: dict[str, ServedObject] = {}
        self.calls: dict[int, IncomingCall] = {}
        self.tasks: set[asyncio.Task[Any]] = set()
        self.producers: dict[int, Producer] = {}
        self.receivers: dict[int, Receiver] = {}
        self.closed = asyncio.Event()
        self._thread = threading.get_ident()
        self._asks: dict[int, asyncio.Future[Any]] = {}
        self._names: list[str] = []
        self._last_id = 0
        self._why_closed = ""
        self._handlers: dict[int, Callable[[Frame], None]] = {
            Kind.INTERN: self._on_intern,
            Kind.ASK: self._on_ask,
            Kind.CANCEL: self._on_cancel,
            Kind.REPLY: self._on_answer,
            Kind.FAILURE: self._on_answer,
            Kind.REFUSAL: self._on_answer,
            Kind.ITEM: self._on_item,
            Kind.END: self._on_end,
            Kind.FAULT: self._on_end,
            Kind.CREDIT: self._on_credit,
            Kind.STOP: self._on_stop,
        }
        self.connection = Connection(sock, limits, loop, self._on_frame, self._on_close)

    @property
    def is_on_thread(self) -> bool:
        return threading.get_ident() == self._thread

    def next_id(self) -> int:
        self._last_id += 2
        return self._last_id

    async def on_loop[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Runs work on the loop of the link, for a caller on any loop."""
        if asyncio.get_running_loop() is self.loop or not self.connection.is_open:
            return await work  # after the end, nothing waits any more
        if self.is_on_thread:
            work.close()
            why = "it blocks the event loop that gets the answer, await the call in an async def"
            raise PulsingError(f"Cannot call an actor in asyncio.run(): {why}", "unsupported")
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, self.loop))

    async def ask(self, method: str, args: list[Any]) -> Any:
        """Calls a method of the node, with the deadline, user and trace of the running call."""
        return await self.on_loop(self._ask(method, args))

    def ask_blocking(self, method: str, args: list[Any]) -> Any:
        """The same for synchronous code on any thread. The node must answer by itself."""
        if not self.connection.is_open:
            raise self._lost()
        if not self.is_on_thread:
            return asyncio.run_coroutine_threadsafe(self._ask(method, args), self.loop).result()
        _, answer = self._send_ask(method, args, None)
        while not answer.done():
            self.connection.wait()
        return answer.result()

    def send_error(self, kind: int, head: bytes, record: dict[str, Any]) -> None:
        try:
            segments = encode(dict(record), self.limits)
        except PulsingError:
            simple = (str, int, float, bool)
            short = {name: value for name, value in record.items() if isinstance(value, simple)}
            short["message"] = str(record.get("message"))[:_SHORT_MESSAGE]
            segments = encode(short, self.limits)
        self.connection.send(kind, head, segments)

    def attach_reference(self, fields: list[Any]) -> Proxy:
        return Proxy(self, fields)

    def attach_stream(self, stream_id: int) -> Stream:
        if stream_id in self.receivers:
            raise not_decodable("the id of a stream is in use")
        receiver = Receiver(self, stream_id)
        self.receivers[stream_id] = receiver
        return Stream(receiver)

    async def _ask(self, method: str, args: list[Any]) -> Any:
        outer = current_call.get(None)
        call_id, answer = self._send_ask(method, args, outer)
        timer = None
        if outer is not None and outer.deadline is not None:
            timer = self.loop.call_at(outer.deadline + _GRACE, _time_out, answer)
        try:
            return await answer
        finally:
            if timer is not None:
                timer.cancel()
            if self._asks.pop(call_id, None) is not None:
                reason = {"name": "AbortError", "message": "The Python task was cancelled"}
                self.send_error(Kind.CANCEL, varint(call_id), reason)

    def _send_ask(
        self, method: str, args: list[Any], outer: IncomingCall | None
    ) -> tuple[int, asyncio.Future[Any]]:
        if not self.connection.is_open:
            raise self._lost()
        segments = encode(args, self.limits)
        flags, inherited = (0, b"") if outer is None else self._inherited_fields(outer)
        call_id = self.next_id()
        answer = self.loop.create_future()
        self._asks[call_id] = answer
        head = varint(call_id) + bytes([flags | Flag.METHOD]) + _NODE + b"\0" + text_field(method)
        self.connection.send(Kind.ASK, head + inherited, segments)
        return call_id, answer

    def _inherited_fields(self, outer: IncomingCall) -> tuple[int, bytes]:
        flags = 0
        fields = b""
        if outer.deadline is not None:
            flags |= Flag.DEADLINE
            fields += varint(max(1, math.floor((outer.deadline - self.loop.time()) * 1_000)))
        if outer.trace:
            flags |= Flag.TRACE
            fields += outer.trace
        if outer.waiting:
            flags |= Flag.WAITING
            fields += outer.waiting
        names = [name for name in (USER_HEADER, TRACESTATE_HEADER) if name in outer.headers]
        if names:
            flags |= Flag.HEADERS
            fields += varint(len(names))
            fields += b"".join(text_field(name) + text_field(outer.headers[name]) for name in names)
        return flags, fields

    def _on_frame(self, frame: Frame) -> None:
        handler = self._handlers.get(frame.kind)
        if handler is not None:
            handler(frame)

    def _on_intern(self, frame: Frame) -> None:
        if frame.varint() != len(self._names) + 1:
            raise protocol_violation("a name has the wrong number")
        self._names.append(text_of(frame.data[frame.position :]))

    def _name(self, frame: Frame) -> str:
        number = frame.varint()
        if number > len(self._names):
            raise protocol_violation("a name has no number")
        return frame.text() if number == 0 else self._names[number - 1]

    def _body(self, frame: Frame) -> Any:
        if frame.lengths is None:
            return decode(frame.data, frame.position, (), self.limits, self)
        return decode(frame.segments[0], 0, frame.segments[1:], self.limits, self)

    def _on_ask(self, frame: Frame) -> None:
        call = IncomingCall(self, frame.varint())
        if call.id in self.calls:
            raise protocol_violation("the id of a call is in use")
        flags = frame.varint()
        served = self.objects.get(self._name(frame))
        method = self._name(frame) if flags & Flag.METHOD else ""
        if flags > Flag.METHOD:
            self._read_optional_fields(frame, flags, call)
        try:
            args = self._body(frame)
            if served is None or method not in served.forms:
                raise PulsingError(f'Cannot call method "{method}": Not found', "method-not-found")
        except PulsingError as error:
            call.fail(error)
            return
        self.calls[call.id] = call
        call.start(served, method, [] if args is None else args)

    def _read_optional_fields(self, frame: Frame, flags: int, call: IncomingCall) -> None:
        if flags & Flag.DEADLINE:
            call.deadline = self.loop.time() + frame.varint() / 1_000
        if flags & Flag.CALLER:
            self._name(frame)
        if flags & Flag.TRACE:
            call.trace = frame.take(_TRACE_BYTES)
        if flags & Flag.WAITING:
            count = frame.varint()
            call.waiting = varint(count)
            for _ in range(count):
                call.waiting += b"\0" + text_field(self._name(frame)) + varint(frame.varint())
        if flags & Flag.HEADERS:
            for _ in range(frame.varint()):
                name = frame.text()
                call.headers[name] = frame.text()

    def _on_cancel(self, frame: Frame) -> None:
        call = self.calls.get(frame.varint())
        if call is not None:
            call.cancel()

    def _on_answer(self, frame: Frame) -> None:
        answer = self._asks.pop(frame.varint(), None)
        if answer is None or answer.done():
            return  # a stream in it is stopped when its first item arrives
        try:
            value = self._body(frame)
        except PulsingError as error:
            answer.set_exception(error)
            return
        if frame.kind == Kind.REPLY:
            answer.set_result(value)
        else:
            answer.set_exception(failure_of(value))

    def _on_item(self, frame: Frame) -> None:
        stream_id = frame.varint()
        sequence = frame.varint()
        receiver = self.receivers.get(stream_id)
        if receiver is None:
            if sequence == 0:  # the message that brought the stream was not read
                self.connection.send(Kind.STOP, varint(stream_id))
            return
        try:
            receiver.add(self._body(frame), frame.body_bytes)
        except PulsingError as error:
            receiver.stop(error)

    def _on_end(self, frame: Frame) -> None:
        receiver = self.receivers.get(frame.varint())
        frame.varint()  # the number of items
        if receiver is None:
            return
        try:
            receiver.end(failure_of(self._body(frame)) if frame.kind == Kind.FAULT else None)
        except PulsingError as error:
            receiver.end(error)

    def _on_credit(self, frame: Frame) -> None:
        producer = self.producers.get(frame.varint())
        items = frame.varint()
        size = frame.varint()
        if producer is not None:
            producer.grant(items, size)

    def _on_stop(self, frame: Frame) -> None:
        producer = self.producers.pop(frame.varint(), None)
        if producer is not None:
            producer.call.cancel()

    def _on_close(self, why: str) -> None:
        self._why_closed = why
        for answer in self._asks.values():
            if not answer.done():
                answer.set_exception(self._lost())
        self._asks.clear()
        for receiver in list(self.receivers.values()):
            receiver.end(self._lost())
        streaming = [producer.call for producer in self.producers.values()]
        for call in [*self.calls.values(), *streaming]:
            call.cancel()
        self.closed.set()

    def _lost(self) -> PulsingError:
        return PulsingError(f"Cannot use link to the node: {self._why_closed}", "node-lost", True)


def _time_out(answer: asyncio.Future[Any]) -> None:
    if not answer.done():
        message = "Cannot finish the call: the deadline of the running method has passed"
        answer.set_exception(PulsingError(message, "timeout", True))
