"""Converts arguments to what the annotations of their parameters name."""

import dataclasses
import enum
import functools
import inspect
import sys
import types
import typing
from annotationlib import Format
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import date, datetime, time
from typing import Any

from ._errors import PulsingBusinessError, not_decodable

Converter = Callable[[Any], Any]


class Parameters:
    """The parameters of a bound method or of a class.

    Floats are always converted, since JavaScript cannot tell 2.0 from 2. Instances of classes are
    made only with `convert`.
    """

    def __init__(self, function: Any, *, convert: bool) -> None:
        self._positional: list[str] = []
        # The names of `*args` and `**kwargs`, or "".
        self._rest = ""
        self._rest_named = ""
        self._converters: dict[str, Converter | None] = {}
        parameters = signature_of(function).parameters
        for name, parameter in parameters.items():
            converter = _converter(_resolve(parameter.annotation, function), convert=convert)
            self._converters[name] = _or_none(converter) if parameter.default is None else converter
            if parameter.kind is parameter.VAR_POSITIONAL:
                self._rest = name
            elif parameter.kind is parameter.VAR_KEYWORD:
                self._rest_named = name
            elif parameter.kind is not parameter.KEYWORD_ONLY:
                self._positional.append(name)
        self._has_converters = any(self._converters.values())
        # Whether the second argument may be the options that the router passes to `embed`.
        self.takes_options = bool(self._rest) or not parameters
        if len(self._positional) > 1:
            self.takes_options = _is_for_options(parameters[self._positional[1]], function)

    def convert(self, args: list[Any], named: dict[str, Any]) -> tuple[list[Any], dict[str, Any]]:
        """Raises a `PulsingError` of the kind "not-decodable" if a value does not fit its class."""
        if not self._has_converters:
            return args, named
        names = self._positional + [self._rest] * len(args)
        args = list(map(self._convert, names, args, strict=False))
        return args, {name: self._convert(name, value) for name, value in named.items()}

    def _convert(self, name: str, value: Any) -> Any:
        converter = self._converters.get(name if name in self._converters else self._rest_named)
        try:
            return value if converter is None else converter(value)
        except PulsingBusinessError:
            raise
        except Exception as error:
            raise not_decodable(f'"{name}" does not fit its annotation: {error}') from error


def _is_for_options(parameter: inspect.Parameter, function: Any) -> bool:
    """A setting such as `batch_size=32` or `prompt: str | None = None` keeps its default."""
    if parameter.name == "options" or parameter.default is parameter.empty:
        return True
    if parameter.default is not None:
        return isinstance(parameter.default, Mapping)
    hint = _resolve(parameter.annotation, function)
    return not any(hint in (scalar, scalar | None) for scalar in (bool, int, float, str))


def signature_of(function: Any) -> inspect.Signature:
    try:
        # By default, it raises for a name that is not defined.
        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    except TypeError, ValueError:  # native code may have none
        return inspect.Signature()


def _resolve(annotation: Any, function: Any) -> Any:
    """Evaluates one annotation, so that a name that only type checkers know spoils no other."""
    holder = types.SimpleNamespace(__annotations__={"hint": annotation})
    code = inspect.unwrap(function.__init__ if inspect.isclass(function) else function)
    try:
        return typing.get_type_hints(holder, getattr(code, "__globals__", {}), {})["hint"]
    except Exception:
        return None


def _converter(hint: Any, *, convert: bool) -> Converter | None:
    """Returns `None` if values stay as they arrive."""
    if hint is float:
        return lambda value: float(value) if type(value) is int else value
    origin = typing.get_origin(hint)
    if origin is None:
        return _class_converter(hint) if convert and isinstance(hint, type) else None
    members = [member for member in typing.get_args(hint) if member is not types.NoneType]
    inner = [_converter(member, convert=convert) for member in members]
    if not any(inner):
        return None
    first = inner[0] or _unchanged
    last = inner[-1] or _unchanged
    if origin is typing.Union and len(members) == 1:
        return _or_none(first)
    if origin in (list, Sequence, Collection, Iterable):
        return lambda value: list(map(first, value)) if type(value) is list else value
    if origin in (dict, Mapping):
        return lambda value: (
            {first(key): last(value[key]) for key in value} if type(value) is dict else value
        )
    return None


def _class_converter(cls: Any) -> Converter | None:
    uuid = sys.modules.get("uuid")
    if uuid is not None and issubclass(cls, uuid.UUID):
        return lambda value: cls(str(value))
    if hasattr(cls, "model_validate"):  # a model of pydantic 2
        # A result has the names of the fields, not their aliases, and may be passed back.
        has_by_name = "by_name" in signature_of(cls.model_validate).parameters  # since 2.11
        return functools.partial(cls.model_validate, **{"by_name": True} if has_by_name else {})
    if cls in (date, datetime, time):
        return functools.partial(_parse_iso, cls)
    if issubclass(cls, enum.Enum):
        return lambda value: cls(value)
    return functools.partial(_make_dataclass, cls) if dataclasses.is_dataclass(cls) else None


def _parse_iso(cls: Any, value: Any) -> Any:
    if type(value) is datetime and cls is not time:  # a `Date`
        return value if cls is datetime else value.date()
    return cls.fromisoformat(str(value))


def _make_dataclass(cls: Any, value: Any) -> Any:
    if type(value) is not dict:
        raise TypeError(f"{cls.__name__} needs an object, not {type(value).__name__}")
    # A result has these fields too, and may be passed back.
    computed = {field.name for field in dataclasses.fields(cls) if not field.init}
    given = {name: item for name, item in value.items() if name not in computed}
    _, named = _fields_of(cls).convert([], given)
    return cls(**named)


@functools.cache
def _fields_of(cls: type) -> Parameters:
    """Is called for the first value, because a dataclass may refer to itself."""
    return Parameters(cls, convert=True)


def _or_none(converter: Converter | None) -> Converter | None:
    return converter and (lambda value: None if value is None else converter(value))


def _unchanged(value: Any) -> Any:
    return value
