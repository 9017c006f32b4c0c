"""Keeps the modes of torch that a plain generator has set from the calls that run in its pauses.

Torch has its modes per thread, and all generators share one. A thread for each would lose what
`__init__` has set, and calls that wait for a stream would hang a loop that reads it and calls them.
"""

import contextlib
import sys
from collections.abc import Awaitable
from typing import Any, Final, NamedTuple

_AUTOCAST_DEVICES: Final = ("cpu", "cuda", "mps", "xpu")


class _Modes(NamedTuple):
    """The defaults are those of a new thread."""

    is_inference: bool = False
    has_gradients: bool = True
    # For each device: whether it is on, and its dtype.
    autocasts: tuple[tuple[bool, Any], ...] = ((False, None),) * len(_AUTOCAST_DEVICES)
    # How many blocks of autocast are open. Torch keeps its cast weights until none is.
    nesting: int = 0


class OuterModes:
    """The modes that hold outside of one generator. Make it before the generator starts."""

    def __init__(self) -> None:
        self._outer = _current_modes()

    async def hold_during(self, pause: Awaitable[None]) -> None:
        """Awaits a pause in these modes, and then gives the generator its own again."""
        with contextlib.ExitStack() as switches:
            own = _current_modes()
            if own != self._outer:
                _switch(switches, own, self._outer)
            await pause
            self._outer = _current_modes()  # another call may have set one for good


def _current_modes() -> _Modes:
    torch = sys.modules.get("torch")
    if torch is None:
        return _Modes()
    try:
        autocasts = [
            (torch.is_autocast_enabled(device), torch.get_autocast_dtype(device))
            for device in _AUTOCAST_DEVICES
        ]
        return _Modes(
            torch.is_inference_mode_enabled(),
            torch.is_grad_enabled(),
            tuple(autocasts),
            _nesting(torch),
        )
    except AttributeError:  # another thread is still importing it
        return _Modes()


def _nesting(torch: Any) -> int:
    torch.autocast_increment_nesting()
    return int(torch.autocast_decrement_nesting())


def _switch(switches: contextlib.ExitStack, own: _Modes, outer: _Modes) -> None:
    torch = sys.modules["torch"]
    if own.is_inference != outer.is_inference:  # first, since it switches gradients too
        switches.enter_context(torch.inference_mode(outer.is_inference))
    switches.enter_context(torch.set_grad_enabled(outer.has_gradients))
    for device, before, after in zip(
        _AUTOCAST_DEVICES, own.autocasts, outer.autocasts, strict=True
    ):
        is_on, dtype = after
        if before != after:
            switches.enter_context(torch.autocast(device, dtype, enabled=is_on))
    for _ in range(_nesting(torch) - outer.nesting):
        torch.autocast_decrement_nesting()
        switches.callback(torch.autocast_increment_nesting)
    torch.clear_autocast_cache()
