"""Classes with annotations. Each method shows what it has got."""

from __future__ import annotations

import enum
import functools
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, time
from typing import TYPE_CHECKING, Annotated, Optional
from uuid import UUID

from pulsing_core import PulsingError
from pulsing_core._calls import ServedObject

if TYPE_CHECKING:
    from torch import Tensor


class Color(enum.Enum):
    RED = "red"


@dataclass
class Tree:
    height: float
    color: Color | None = None
    children: list[Tree] = field(default_factory=list)
    age: int = field(init=False, default=1, repr=False)


def decorated(method):
    @functools.wraps(method)
    def wrapper(*args, **named):
        return method(*args, **named)

    return wrapper


class Model:
    largest = max  # it has no signature

    def __init__(self, scale: float = 0.5, color: Color = None):
        self._given = [scale, color]

    def __call__(self, x: float):
        return repr(x)

    def given(self):
        return repr(self._given)

    def pid(self):
        return os.getpid()

    def nested(self, a: list[list[float]], b: dict[str, float], c: Mapping[str, Sequence[float]]):
        return repr([a, b, c])

    async def optional(self, a: float | None, b: Optional[Annotated[float, "m"]]):  # noqa: UP045
        return repr([a, b])

    @decorated
    def others(self, a: Tensor, b: int | float, c: int, d, *rest: float):
        return repr([a, b, c, d, *rest])

    @staticmethod
    def stream(x: float):
        yield repr(x)

    def named(self, items, a=1, *, b: float = 0.5, **rest: float):
        return [repr([item, a, b, rest]) for item in items]

    def classes(self, color: Color, ids: Sequence[UUID] = (), tree: Tree | None = None):
        return repr([color, ids, tree])

    def dates(self, day: date, moment: datetime, hour: time):
        return [one.isoformat() for one in (day, moment, hour)]

    async def error_name(self, other):
        try:
            await other.largest([])
        except PulsingError as error:
            return error.error_name

    def chat(self, request: Tree):
        yield repr(request)

    @decorated
    def embed(self, texts):
        return [[1] for _ in texts]


class Other:
    def __call__(self):
        return "__call__"

    def call(self):
        return "call"

    def embed(self, texts, options=None):
        return [[len(options["model"])] for _ in texts]

    def takes_options(self, parameters):
        """Whether an `embed` with these further parameters gets the router's options."""
        names = dict(globals())
        exec(f"class Embedder:\n def embed(self, texts, {parameters}): return locals()", names)
        got = ServedObject(names["Embedder"]()).invoke("embed", [[], {"model": "small"}])
        return "small" in repr(got)
