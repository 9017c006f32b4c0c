"""The numbers and limits of the protocol; `docs/internals/protocol.md` explains them."""

import struct
from typing import Any, Final, NamedTuple

MAX_SAFE_INTEGER: Final = 2**53 - 1
MAX_BIGINT_BYTES: Final = 1_048_576


class Kind:
    """The kinds of frames that Python and its node exchange."""

    INTERN: Final = 0x10
    ASK: Final = 0x11
    REPLY: Final = 0x13
    FAILURE: Final = 0x14
    CANCEL: Final = 0x15
    REFUSAL: Final = 0x16
    ITEM: Final = 0x20
    END: Final = 0x21
    FAULT: Final = 0x22
    CREDIT: Final = 0x23
    STOP: Final = 0x24
    BULK: Final = 0x30
    CHUNK: Final = 0x31
    DROP: Final = 0x32
    TAKEN: Final = 0x34


class Flag:
    """The optional fields of a call."""

    METHOD: Final = 1
    DEADLINE: Final = 2
    CALLER: Final = 4
    TRACE: Final = 8
    WAITING: Final = 16
    HEADERS: Final = 32


class Ext:
    """The extensions of MessagePack that Python has a value for."""

    UNDEFINED: Final = 1
    BACK: Final = 2
    BIGINT: Final = 3
    DATE: Final = 4
    MAP: Final = 6
    SET: Final = 7
    BUFFER: Final = 8
    ERROR: Final = 9
    REFERENCE: Final = 10
    STREAM: Final = 11
    BESIDE: Final = 12
    DESCRIPTOR: Final = 14
    FORMED_STREAM: Final = 15
    ITERATOR: Final = 16
    MATCH: Final = 17


class Limits(NamedTuple):
    """The limits of the node, which hold for Python too."""

    max_depth: int
    max_message_objects: int
    max_message_bytes: int
    chunk_threshold_bytes: int
    chunk_bytes: int
    stream_window_items: int
    stream_window_bytes: int


class Reference:
    """An actor as it travels in a message: form, actor id, node id, path, address and class."""

    def __init__(self, fields: list[Any]) -> None:
        self._fields = fields


def varint(number: int) -> bytes:
    """Writes a number in base 128, low bits first."""
    if number < 0x80:
        return _SMALL[number]
    if number < 0x4000:
        return _TWO_BYTES(number & 0x7F | 0x80, number >> 7)
    if number < 0x200000:
        return _THREE_BYTES(number & 0x7F | 0x80, number >> 7 & 0x7F | 0x80, number >> 14)
    digits = bytearray()
    while number >= 0x80:
        digits.append(number & 0x7F | 0x80)
        number >>= 7
    digits.append(number)
    return bytes(digits)


def text_of(data: bytes | bytearray) -> str:
    """Reads WTF-8, which keeps half of a surrogate pair. Other invalid bytes become U+FFFD."""
    try:
        return data.decode("utf-8", "surrogatepass")
    except UnicodeDecodeError:
        return data.decode("utf-8", "replace")


def text_field(text: str) -> bytes:
    """Writes a text after its length."""
    data = text.encode("utf-8", "surrogatepass")
    return varint(len(data)) + data


_SMALL: Final = [bytes([number]) for number in range(0x80)]
_TWO_BYTES: Final = struct.Struct("BB").pack
_THREE_BYTES: Final = struct.Struct("BBB").pack
