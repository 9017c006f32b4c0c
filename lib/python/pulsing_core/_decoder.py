"""Decodes values. Each length is checked against the bytes that are left before it is used."""

import math
import struct
from collections.abc import Iterable, Sequence
from datetime import timedelta
from typing import Any, Final, Protocol

from ._arrays import described_array, typed_array
from ._encoder import EPOCH
from ._errors import Refusal, error_of, not_decodable
from ._wire import MAX_BIGINT_BYTES, MAX_SAFE_INTEGER, Ext, Limits, text_of

_UINT8: Final = struct.Struct(">B")
_UINT16: Final = struct.Struct(">H")
_UINT32: Final = struct.Struct(">I")
_FLOAT64: Final = struct.Struct(">d")
_CONSTANTS: Final = {0xC0: None, 0xC2: False, 0xC3: True}
_INTEGERS: Final = {0xCC + at: struct.Struct(f">{code}") for at, code in enumerate("BHIQbhiq")}
_FLOATS: Final = {0xCA: struct.Struct(">f"), 0xCB: _FLOAT64}
# The tags that a length follows, and the form of that length.
_BINARIES: Final = {0xC4: _UINT8, 0xC5: _UINT16, 0xC6: _UINT32}
_EXTENSIONS: Final = {0xC7: _UINT8, 0xC8: _UINT16, 0xC9: _UINT32}
_TEXTS: Final = {0xD9: _UINT8, 0xDA: _UINT16, 0xDB: _UINT32}
_LISTS: Final = {0xDC: _UINT16, 0xDD: _UINT32}
_MAPS: Final = {0xDE: _UINT16, 0xDF: _UINT32}
_WITHOUT_EQUIVALENT: Final = {
    5: ("is a RegExp", "send its source and its flags"),
    13: ("is a typed message", "send its payload"),
}
_REFERENCE_FIELDS: Final = 6


class Attacher(Protocol):
    """Makes the live objects in a value."""

    def attach_reference(self, fields: list[Any]) -> Any: ...

    def attach_stream(self, stream_id: int) -> Any: ...


def decode(
    data: bytes | bytearray,
    start: int,
    buffers: Sequence[bytearray],
    limits: Limits,
    attacher: Attacher,
) -> Any:
    """Reads the one value from `start` on. Raises a `PulsingError` of the kind "not-decodable"."""
    if start == len(data):
        return None
    decoder = _Decoder(data, start, buffers, limits, attacher)
    try:
        value = decoder.value(0)
    except Refusal as refusal:
        raise not_decodable(refusal.with_place()) from None
    except IndexError, struct.error:
        raise not_decodable("it is truncated") from None
    except RecursionError:
        raise not_decodable("it is nested too deeply") from None
    except (TypeError, ValueError, OverflowError) as error:
        raise not_decodable(str(error)) from None
    if decoder.position != len(data):
        raise not_decodable("bytes are left over")
    return value


class _Decoder:
    __slots__ = ("_attacher", "_buffers", "_claimed", "_data", "_limits", "_seen", "position")

    def __init__(
        self,
        data: bytes | bytearray,
        start: int,
        buffers: Sequence[bytearray],
        limits: Limits,
        attacher: Attacher,
    ) -> None:
        self._data = data
        self.position = start
        self._buffers = buffers
        self._limits = limits
        self._attacher = attacher
        # The objects of the value by their numbers.
        self._seen: list[Any] = []
        # How many of the buffers are in use.
        self._claimed = 0

    def value(self, depth: int) -> Any:
        tag = self._data[self.position]
        self.position += 1
        if tag < 0x80:
            return tag
        if tag < 0x90:
            return self._record(tag & 0x0F, depth)
        if tag < 0xA0:
            return self._fill(self._remember([]), tag & 0x0F, depth)
        if tag < 0xC0:
            return text_of(self._take(tag & 0x1F))
        if tag >= 0xE0:
            return tag - 0x100
        if tag in _CONSTANTS:
            return _CONSTANTS[tag]
        if tag in _INTEGERS:
            return self._read(_INTEGERS[tag])
        if tag in _FLOATS:
            return _whole(self._read(_FLOATS[tag]))
        if tag in _TEXTS:
            return text_of(self._take(self._read(_TEXTS[tag])))
        if tag in _LISTS:
            return self._fill(self._remember([]), self._read(_LISTS[tag]), depth)
        if tag in _MAPS:
            return self._record(self._read(_MAPS[tag]), depth)
        if tag in _BINARIES:
            return self._remember(bytes(self._take(self._read(_BINARIES[tag]))))
        if tag in _EXTENSIONS:
            length = self._read(_EXTENSIONS[tag])
        elif 0xD4 <= tag <= 0xD8:
            length = 1 << (tag - 0xD4)
        else:
            raise not_decodable(f"the tag {tag} is unknown")
        ext = self._read(_UINT8)
        end = self.position + length
        value = self._extension(ext, length, depth)
        if self.position != end:
            raise not_decodable(f"extension {ext} has a wrong length")
        return value

    def _extension(self, ext: int, length: int, depth: int) -> Any:
        if ext == Ext.UNDEFINED:
            self._take(length)
            return None
        if ext == Ext.BACK:
            number = _whole(self._read(_FLOAT64))
            if not isinstance(number, int) or not 0 <= number < len(self._seen):
                raise not_decodable("a back-reference leads nowhere")
            return self._seen[number]
        if ext == Ext.BIGINT:
            if length > MAX_BIGINT_BYTES:
                raise not_decodable("a bigint is too long")
            digits = self._take(length)
            magnitude = int.from_bytes(digits[1:], "big")
            return -magnitude if digits[0] == 1 else magnitude
        if ext == Ext.DATE:
            return self._remember(self._date())
        if ext == Ext.BUFFER:
            content = self._take(length)
            return self._remember(typed_array(content[0], bytearray(content[1:])))
        if ext == Ext.BESIDE:
            return self._remember(self._buffer_beside())
        if ext == Ext.STREAM:
            return self._remember(self._stream(_whole(self._read(_FLOAT64))))
        if ext in _WITHOUT_EQUIVALENT:
            raise Refusal(*_WITHOUT_EQUIVALENT[ext])
        # All others hold a list. A map exists before its items, which may refer to it.
        number = len(self._seen)
        mapping = self._remember({} if ext == Ext.MAP else None)
        items = self._fill([], self._list_length(), depth)
        self._seen[number] = self._of_items(ext, items, mapping)
        return self._seen[number]

    def _of_items(self, ext: int, items: list[Any], mapping: Any) -> Any:
        if ext == Ext.MAP:
            return _filled(mapping, zip(items[::2], items[1::2], strict=True), len(items) // 2)
        if ext == Ext.SET:
            return _filled(set(), items, len(items))
        if ext == Ext.ERROR:
            return error_of(items[0])
        if ext == Ext.REFERENCE:
            is_text = all(item is None or isinstance(item, str) for item in items)
            if len(items) != _REFERENCE_FIELDS or not is_text:
                raise not_decodable("a reference is malformed")
            return self._attacher.attach_reference(items)
        if ext == Ext.DESCRIPTOR:
            return described_array(items, self._limits.max_message_bytes)
        if ext == Ext.FORMED_STREAM:
            return self._stream(items[0])
        if ext == Ext.ITERATOR:
            return items
        if ext == Ext.MATCH:
            return items[1:]
        raise not_decodable(f"extension {ext} is unknown")

    def _fill(self, items: list[Any], length: int, depth: int) -> list[Any]:
        self._check(length, depth)
        try:
            for _ in range(length):
                items.append(self.value(depth + 1))
        except Refusal as refusal:
            refusal.keys.append(len(items))
            raise
        return items

    def _record(self, length: int, depth: int) -> dict[Any, Any]:
        self._check(2 * length, depth)
        record: dict[Any, Any] = self._remember({})
        for _ in range(length):
            key = self.value(depth + 1)
            if type(key) not in (str, int, float):
                raise not_decodable("a key is no text")
            try:
                record[key] = self.value(depth + 1)
            except Refusal as refusal:
                refusal.keys.append(key)
                raise
        return record

    def _list_length(self) -> int:
        tag: int = self._read(_UINT8)
        if tag in _LISTS:
            return int(self._read(_LISTS[tag]))
        if tag & 0xF0 != 0x90:
            raise not_decodable("an extension holds no list")
        return tag & 0x0F

    def _date(self) -> Any:
        milliseconds = self._read(_FLOAT64)
        try:
            return EPOCH + timedelta(milliseconds=milliseconds)
        except ValueError, OverflowError:
            what = "is a Date that is invalid, or not in the years 1 to 9999"
            raise Refusal(what, "send null or its getTime()") from None

    def _buffer_beside(self) -> Any:
        view = self._read(_UINT8)
        index = self._read(_UINT32)
        length = self._read(_UINT32)
        # Each buffer once and in order: one that is used many times could fill the memory.
        is_next = index == self._claimed and index < len(self._buffers)
        if not is_next or len(self._buffers[index]) != length:
            raise not_decodable("a buffer is missing or has another length")
        self._claimed += 1
        return typed_array(view, self._buffers[index])

    def _stream(self, stream_id: Any) -> Any:
        if type(stream_id) is not int or not 0 <= stream_id <= MAX_SAFE_INTEGER:
            raise not_decodable("a stream has no id")
        return self._attacher.attach_stream(stream_id)

    def _remember(self, value: Any) -> Any:
        if len(self._seen) >= self._limits.max_message_objects:
            raise not_decodable("it has too many objects")
        self._seen.append(value)
        return value

    def _check(self, count: int, depth: int) -> None:
        if count > len(self._data) - self.position:
            raise not_decodable("it is truncated")
        if depth >= self._limits.max_depth:
            raise not_decodable("it is nested too deeply")

    def _read(self, form: struct.Struct) -> Any:
        (number,) = form.unpack_from(self._data, self.position)
        self.position += form.size
        return number

    def _take(self, length: int) -> bytes | bytearray:
        start = self.position
        self.position += length
        if self.position > len(self._data):
            raise not_decodable("it is truncated")
        return self._data[start : self.position]


def _whole(number: float) -> int | float:
    """JavaScript has one type of number. Those that an `int` brings back unchanged become one."""
    is_minus_zero = number == 0 and math.copysign(1, number) < 0
    is_safe = number.is_integer() and abs(number) <= MAX_SAFE_INTEGER
    return int(number) if is_safe and not is_minus_zero else number


def _filled(collection: Any, entries: Iterable[Any], count: int) -> Any:
    """Puts the entries of a `Map` or a `Set` into an empty `dict` or `set`, without losing any."""
    try:
        collection.update(entries)
    except TypeError:
        what = "is a Map or a Set with a key that Python cannot hash, such as an object"
        raise Refusal(what, "send an array of its entries") from None
    if len(collection) != count:
        what = "is a Map or a Set with keys that are equal in Python, such as 1 and true"
        raise Refusal(what, "send an array of its entries")
    return collection
