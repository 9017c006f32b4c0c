"""The errors that callers catch, and their records on the wire."""

import traceback
from typing import Any, Final

# The longest chain of causes that is sent.
_MAX_CAUSES: Final = 8
# The innermost frames of a traceback that are sent.
_MAX_FRAMES: Final = 50
# The most attributes of an exception that are sent, and the most characters in each.
_MAX_FIELDS: Final = 32
_MAX_TEXT: Final = 256


class PulsingError(Exception):
    """A call has failed.

    `kind` says why, with the same words as in TypeScript, such as "actor-not-found". `retryable`
    says whether the same call may succeed later; it may have run already.
    """

    def __init__(self, message: str, kind: str = "system", retryable: bool = False) -> None:
        super().__init__(message)
        self.message = message
        self.kind = kind
        self.retryable = retryable
        # What arrived, so that the error keeps its class and fields when it is passed on.
        self._record: dict[str, Any] = {"type": "PulsingRuntimeError"}

    @property
    def error_name(self) -> str | None:
        """The class of the exception that the actor has raised, such as "KeyError"."""
        return self._record.get("errorName")


class PulsingBusinessError(PulsingError):
    """An actor refuses a call. The caller gets the code and the details, and nothing restarts."""

    def __init__(self, code: int | str, message: str, details: Any = None) -> None:
        super().__init__(message, "business")
        self.code = code
        self.details = details
        self._record = {"type": "PulsingBusinessError"}

    def __reduce__(self) -> tuple[Any, ...]:
        # Ray and multiprocessing pickle the errors that they pass on.
        return type(self), (self.code, self.message, self.details)


class JavaScriptError(Exception):
    """An `Error` that arrived as a value or as the cause of a `PulsingError`."""

    def __init__(self, message: str, name: str = "Error") -> None:
        super().__init__(message)
        self.name = name
        self._record: dict[str, Any] = {}


def protocol_violation(what: str) -> PulsingError:
    return PulsingError(f"Cannot read from the node: {what}", "protocol-violation")


def not_decodable(why: str) -> PulsingError:
    return PulsingError(f"Cannot decode value in Python: {why}", "not-decodable")


def not_encodable(why: str) -> PulsingError:
    return PulsingError(f"Cannot encode value in Python: {why}", "not-encodable")


class Refusal(Exception):
    """A value has no equivalent on the other side. `keys` lead to it, the innermost first."""

    def __init__(self, what: str, advice: str) -> None:
        super().__init__(f"{what}; {advice}")
        self.keys: list[int | str] = []

    def with_place(self) -> str:
        where = "".join(f"[{key!r}]" for key in reversed(self.keys))
        return f"value{where} {self}"


def failure_record(error: BaseException, actor: str | None) -> dict[str, Any]:
    """The record that a caller gets for what the code of an actor has raised."""
    record = error_record(error)
    if isinstance(error, PulsingError):
        return record
    return {
        "type": "PulsingActorError",
        "message": record["message"],
        "errorName": record["name"],
        "actor": actor,
        "cause": ErrorRecord(record),
    }


class ErrorRecord(dict[str, Any]):
    """A record that arrives as an `Error`."""


def error_record(error: BaseException, depth: int = 0) -> ErrorRecord:
    """The record of an exception, with its traceback and its causes."""
    if isinstance(error, PulsingError):
        record = ErrorRecord(error._record)
        record.update(message=error.message, kind=error.kind, retryable=error.retryable)
    elif isinstance(error, JavaScriptError):
        record = ErrorRecord(error._record, name=error.name, message=str(error))
    else:
        name = type(error).__name__
        record = ErrorRecord(name=name, message=_message_of(error), stack=_stack_of(error))
        if fields := _fields_of(error):
            record["fields"] = fields
    if isinstance(error, PulsingBusinessError):
        record["code"] = error.code
        if error.details is not None:
            record["details"] = error.details
    if error.__cause__ is not None and depth < _MAX_CAUSES:
        record["cause"] = error_record(error.__cause__, depth + 1)
    return record


def error_of(record: Any) -> Exception:
    """The exception for a record that has arrived."""
    fields = record if isinstance(record, dict) else {}
    message = _text_of(fields.get("message"), "")
    error: PulsingError | JavaScriptError
    if fields.get("type") is None:
        error = JavaScriptError(message, _text_of(fields.get("name"), "Error"))
    else:
        kind = _text_of(fields.get("kind"), "system")
        if kind == "business":
            error = PulsingBusinessError(fields.get("code", ""), message, fields.get("details"))
        else:
            error = PulsingError(message, kind, fields.get("retryable") is True)
    error._record = fields
    for name, value in _arrived_fields(fields.get("fields")):
        if not hasattr(error, name):
            setattr(error, name, value)
    cause = fields.get("cause")
    if isinstance(cause, Exception):
        error.__cause__ = cause
    return error


def failure_of(record: Any) -> PulsingError:
    """The exception for a failed call, which is always a `PulsingError`."""
    error = error_of(record)
    if isinstance(error, PulsingError):
        return error
    failure = PulsingError(str(error), "actor-error")
    failure.__cause__ = error
    return failure


def _fields_of(error: BaseException) -> list[list[Any]]:
    """The small public attributes of an exception, as pairs of a name and a value."""
    pairs = [[name, value] for name, value in vars(error).items() if _is_field(name, value)]
    return pairs[:_MAX_FIELDS]


def _arrived_fields(pairs: Any) -> list[list[Any]]:
    given = pairs[:_MAX_FIELDS] if isinstance(pairs, list) else []
    return [one for one in given if isinstance(one, list) and len(one) == 2 and _is_field(*one)]


def _is_field(name: Any, value: Any) -> bool:
    if not isinstance(name, str) or name.startswith("_") or len(name) > _MAX_TEXT:
        return False
    return len(value) <= _MAX_TEXT if type(value) is str else type(value) in (bool, int, float)


def _text_of(value: Any, fallback: str) -> str:
    return value if isinstance(value, str) else fallback


def _message_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception:
        return "an exception without a text form"


def _stack_of(error: BaseException) -> str:
    """The traceback in the form of JavaScript, innermost first. Nodes pass on no other form."""
    frames = [
        f"\n    at {frame.f_code.co_name} ({frame.f_code.co_filename}:{line}:1)"
        for frame, line in traceback.walk_tb(error.__traceback__)
        if frame.f_globals.get("__package__") != __package__
        and not frame.f_code.co_filename.startswith("<frozen importlib")
    ]
    return "".join(reversed(frames[-_MAX_FRAMES:]))
