"""Runs the calls that arrive for a Python object."""

import asyncio
import contextvars
import functools
import inspect
import json
import logging
from collections.abc import AsyncIterable, Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, Final

from ._encoder import encode, encode_stream
from ._errors import PulsingError, failure_record
from ._parameters import Parameters
from ._streams import Producer
from ._wire import Kind, varint

if TYPE_CHECKING:
    from ._link import Link

USER_HEADER: Final = ":user"
TRACESTATE_HEADER: Final = "pulsing-tracestate"

_HIDDEN_HEADERS: Final = (USER_HEADER, TRACESTATE_HEADER, ":observed")
_HOOKS: Final = ("on_start", "on_stop")
# Results of these types are neither awaited nor iterated. Looking them up is the fastest test.
_PLAIN_TYPES: Final = frozenset({type(None), bool, int, float, str, bytes, list, dict, tuple})

current_call: contextvars.ContextVar[IncomingCall] = contextvars.ContextVar("pulsing call")


class Context:
    """What a method knows about the call that it handles."""

    def __init__(self, call: IncomingCall) -> None:
        self._call = call

    @property
    def cancelled(self) -> bool:
        """Whether the caller has given up. A `def` that computes for long should look at this."""
        link = self._call.link
        if link.is_on_thread:
            link.connection.poll()
        return self._call.is_cancelled

    @property
    def user(self) -> Any:
        """The user that a gateway has identified; `None` if no client began the call."""
        return json.loads(self._call.headers.get(USER_HEADER, "null"))

    @property
    def headers(self) -> dict[str, str]:
        """The headers that the caller has sent."""
        headers = self._call.headers
        return {name: text for name, text in headers.items() if name not in _HIDDEN_HEADERS}


def context() -> Context:
    """Returns the context of the running method."""
    call = current_call.get(None)
    if call is None:
        raise PulsingError(
            "Cannot get the actor context: the running code was not called by an actor's method",
            "unsupported",
        )
    return Context(call)


class Process:
    """What the node asks of the process itself."""

    def idle(self) -> None:
        """Is answered when the `def` before it has returned."""


class ServedObject:
    """An object whose public methods can be called."""

    def __init__(
        self, instance: object, label: str | None = None, *, convert: bool = False
    ) -> None:
        self.instance = instance
        self._convert = convert
        self._parameters: dict[str, Parameters] = {}
        # The path or id of the actor, for errors.
        self.label = label
        # How each method is declared: "plain", "async" or "stream".
        self.forms = {name: _form_of(one) for name, one in public_methods(type(instance)).items()}
        self._call_attribute = "call" if "call" in self.forms else "__call__"
        if "__call__" in self.forms:
            self.forms.setdefault("call", self.forms.pop("__call__"))

    def invoke(self, method: str, args: Any) -> Any:
        """Calls a method. `args` is a list, or a dict with "args" and "kwargs"."""
        function = getattr(self.instance, self._call_attribute if method == "call" else method)
        parameters = self._parameters.get(method)
        if parameters is None:
            parameters = Parameters(function, convert=self._convert)
            self._parameters[method] = parameters
        named = {}
        if type(args) is dict:
            named = args["kwargs"]
            args = args["args"]
        # The router cannot see the parameters of an actor, so it always sends its options.
        if method == "embed" and not parameters.takes_options and _has_router_options(args):
            args = args[:1]
        try:
            args, named = parameters.convert(args, named)
        except PulsingError as error:
            error._record.update(actor=self.label, method=method)  # so that a gateway answers 400
            raise
        return function(*args, **named)


def public_methods(cls: type) -> dict[str, Callable[..., Any]]:
    """The functions of a class that callers can reach, by their names in Python."""
    methods = {}
    for name in dir(cls):
        if (name.startswith("_") and name != "__call__") or name in _HOOKS:
            continue
        member = inspect.getattr_static(cls, name, None)  # runs no property
        if isinstance(member, (staticmethod, classmethod)):
            member = member.__func__
        if callable(member) and not isinstance(member, type):
            methods[name] = member
    return methods


def _has_router_options(args: list[Any]) -> bool:
    return len(args) == 2 and type(args[1]) is dict and "model" in args[1]


def _form_of(function: Callable[..., Any]) -> str:
    for layer in (function, inspect.unwrap(function)):
        if inspect.iscoroutinefunction(layer):
            return "async"
        if inspect.isgeneratorfunction(layer) or inspect.isasyncgenfunction(layer):
            return "stream"
    return "plain"


class IncomingCall:
    """One call, from its arrival to its answer or to the end of its stream."""

    def __init__(self, link: Link, call_id: int) -> None:
        self.link = link
        self.id = call_id
        # On the clock of the loop; `None` without a deadline, and after the answer.
        self.deadline: float | None = None
        self.trace = b""
        # The actors that wait for the answer, as the field of a call; empty after the answer.
        self.waiting = b""
        self.headers: dict[str, str] = {}
        self.is_cancelled = False
        self._label: str | None = None
        self._task: asyncio.Task[Any] | None = None

    def start(self, served: ServedObject, method: str, args: Any) -> None:
        """Both kinds of methods start through the one queue of the loop, and so in their order."""
        if self.link.is_sequential and self.link.tasks:
            self._task = self.link.loop.create_task(self._start_later(served, method, args))
            return
        self._label = served.label
        variables = self.link.variables.copy()
        if served.forms[method] == "plain":
            run = functools.partial(variables.run, self._run, served, method, args)
            self.link.loop.call_soon(self.link.run_def, run)
        else:
            variables.run(self._start_task, self._run_async(served, method, args))

    def cancel(self) -> None:
        self.is_cancelled = True
        self._finish()
        if self._task is not None:
            self._task.cancel()

    def fail(self, error: BaseException) -> None:
        self._finish()
        self._send_error(Kind.FAILURE, varint(self.id), error)

    async def _start_later(self, served: ServedObject, method: str, args: Any) -> None:
        """The node sends the next call as soon as a caller has left, before `finally` has run."""
        while self.link.tasks:
            await asyncio.wait(self.link.tasks)
        self.start(served, method, args)

    def _run(self, served: ServedObject, method: str, args: Any) -> None:
        self.link.connection.poll()
        if self.is_cancelled:
            return
        current_call.set(self)
        try:
            result = served.invoke(method, args)
            if _is_plain(result):
                self._reply(encode(result, self.link.limits))
            else:
                self._start_task(self._complete(result))
        except BaseException as error:
            self.fail(error)

    async def _run_async(self, served: ServedObject, method: str, args: Any) -> None:
        self.link.connection.poll()
        if self.is_cancelled:
            return
        current_call.set(self)
        try:
            result = served.invoke(method, args)
        except BaseException as error:
            self.fail(error)
        else:
            await self._complete(result)

    async def _complete(self, result: Any) -> None:
        """Awaits or streams a result. The link keeps the task, since the loop does not."""
        task = asyncio.current_task(self.link.loop)
        assert task is not None  # it is one of `_start_task`
        self._task = task
        self.link.tasks.add(task)
        if self.is_cancelled:
            task.cancel()
        try:
            while type(result) not in _PLAIN_TYPES and inspect.isawaitable(result):
                result = await result
            if _is_plain(result):
                self._reply(encode(result, self.link.limits))
            elif not self.is_cancelled:
                await self._stream(result)
        except BaseException as error:
            self.fail(error)
        finally:  # a callback for the end of the task would cost a seventh of a call
            self.link.tasks.discard(task)
            self._task = None

    async def _stream(self, source: Any) -> None:
        link = self.link
        stream_id = link.next_id()
        producer = Producer(link, stream_id, self)
        link.producers[stream_id] = producer
        try:
            self._reply(encode_stream(stream_id))
            await producer.send_all(source)
            link.connection.send(Kind.END, producer.head)
        except BaseException as error:
            self._send_error(Kind.FAULT, producer.head, error)
        finally:
            link.producers.pop(stream_id, None)

    def _start_task(self, coroutine: Coroutine[Any, Any, None]) -> None:
        # Not `create_task`: the loop of a program may start tasks at once, ahead of earlier calls.
        asyncio.Task(coroutine, loop=self.link.loop)

    def _reply(self, segments: list[Any]) -> None:
        self._finish()
        if not self.is_cancelled:
            self.link.connection.send(Kind.REPLY, varint(self.id), segments)

    def _send_error(self, kind: int, head: bytes, error: BaseException) -> None:
        # Other exceptions must get an answer, also those that are no `Exception`: a panic in Rust.
        if isinstance(error, (SystemExit, KeyboardInterrupt)):
            raise error
        if self.is_cancelled:
            if isinstance(error, Exception):
                logger = logging.getLogger("pulsing")
                logger.warning("a call failed after it was given up", exc_info=error)
            return
        self.link.send_error(kind, head, failure_record(error, self._label))

    def _finish(self) -> None:
        self.link.calls.pop(self.id, None)
        self.deadline = None
        self.waiting = b""


def _is_plain(result: Any) -> bool:
    """Whether a result is sent as it is: it is neither awaited nor a stream."""
    if type(result) in _PLAIN_TYPES:
        return True
    return not inspect.isawaitable(result) and not isinstance(result, (Iterator, AsyncIterable))
