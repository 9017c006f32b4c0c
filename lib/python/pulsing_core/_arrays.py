"""Converts between buffers on the wire and arrays of numpy, of torch and of the standard library.

Only an array that arrives makes this module import numpy. A value that is sent can be an array
only if the program has imported its library.
"""

import functools
import importlib
import math
import sys
import zlib
from typing import Any, Final, NamedTuple

from ._errors import not_decodable, not_encodable

UINT8_VIEW: Final = 2
# The views that arrive as `bytes`: ArrayBuffer, DataView, Uint8Array and Buffer.
_BYTE_VIEWS: Final = (0, 1, UINT8_VIEW, 14)
_CLAMPED_VIEW: Final = 4
# For each typed array: its number on the wire, its dtype, and its format in a `memoryview`.
_TYPED_ARRAYS: Final = (
    (UINT8_VIEW, "uint8", "B"),
    (3, "int8", "b"),
    (5, "int16", "h"),
    (6, "uint16", "H"),
    (7, "int32", "i"),
    (8, "uint32", "I"),
    (9, "float32", "f"),
    (10, "float64", "d"),
    (11, "int64", "q"),
    (12, "uint64", "Q"),
    (13, "float16", "e"),
)
_VIEWS: Final = {dtype: view for view, dtype, _ in _TYPED_ARRAYS}
_DTYPES: Final = {view: dtype for view, dtype, _ in _TYPED_ARRAYS} | {_CLAMPED_VIEW: "uint8"}
_FORMATS: Final = {dtype: code for _, dtype, code in _TYPED_ARRAYS} | {"bool": "?"}
# On the 64-bit systems that have this package, a C long has 64 bits.
_FORMAT_DTYPES: Final = {code: dtype for dtype, code in _FORMATS.items()} | {
    "l": "int64",
    "L": "uint64",
}
_NUMPY_DTYPES: Final = {*_FORMATS, "complex64", "complex128"}
_TORCH_ONLY_DTYPES: Final = ("bfloat16", "float8_e4m3fn", "float8_e5m2")
# Arrays of strings, bytes and objects are sent as lists.
_LISTED_KINDS: Final = "UTSO"
_MAX_DIMENSIONS: Final = 64
# The units of time that are too fine for `datetime` and `timedelta`, and how many make a second.
_FINE_UNITS: Final = {"ns": 10**9, "ps": 10**12, "fs": 10**15, "as": 10**18}


class Array(NamedTuple):
    """An array to send: its bytes in row-major order, and their layout."""

    data: memoryview
    dtype: str
    shape: tuple[int, ...]

    @property
    def view(self) -> int:
        """The number of the typed array that holds its bytes."""
        return _VIEWS.get(self.dtype, UINT8_VIEW)

    @property
    def is_typed_array(self) -> bool:
        return len(self.shape) == 1 and self.dtype in _VIEWS


def array_of(value: Any) -> Array | None:
    """Describes an array or a tensor, without a copy if it is contiguous and on the CPU."""
    numpy = sys.modules.get("numpy")
    if numpy is not None and isinstance(value, numpy.ndarray):
        return None if value.dtype.kind in _LISTED_KINDS else _of_numpy(value, numpy)
    torch = sys.modules.get("torch")
    if torch is not None and isinstance(value, torch.Tensor):
        return _of_torch(value, torch)
    try:
        view = memoryview(value)
    except TypeError:
        return None
    dtype = _FORMAT_DTYPES.get(view.format)
    if dtype is None:
        raise not_encodable(f'a buffer has the format "{view.format}"')
    data = view.cast("B") if view.c_contiguous and view.nbytes > 0 else memoryview(view.tobytes())
    return Array(data, dtype, view.shape or ())


def has_masked_items(value: Any) -> bool:
    """Whether a value is a masked array with a gap. `array_of` describes only its data."""
    masks = sys.modules.get("numpy.ma")
    return masks is not None and isinstance(value, masks.MaskedArray) and masks.is_masked(value)


def item_of(scalar: Any, numpy: Any) -> Any:
    """Like `item()` of a numpy scalar, which turns a time in a fine unit into a bare count."""
    dtype = scalar.dtype
    if dtype.names is not None:  # a record, whose fields may be such times
        return tuple(scalar[name] for name in dtype.names)
    if dtype.kind not in "mM" or numpy.isnat(scalar):
        return scalar.item()
    unit, step = numpy.datetime_data(dtype)
    if dtype.kind == "m" and unit in ("M", "Y"):
        why = "a timedelta64 in months or years has no length in seconds"
        raise not_encodable(f'{why}, send its count with astype("int64")')
    if unit not in _FINE_UNITS:
        return scalar.item()
    if dtype.kind == "M":
        return scalar.astype("datetime64[us]").item()
    return scalar.item() * step / _FINE_UNITS[unit]


def _of_numpy(value: Any, numpy: Any) -> Array:
    dtype = value.dtype.name
    if dtype not in _NUMPY_DTYPES:
        how = "its tolist(), or list(array.flat) for nanoseconds, which tolist() makes bare counts"
        raise not_encodable(f'an array has the dtype "{value.dtype}", send {how}')
    flat = numpy.ascontiguousarray(value, dtype).reshape(-1)  # also in this machine's byte order
    return Array(memoryview(flat.view("uint8")), dtype, value.shape)


def _of_torch(value: Any, torch: Any) -> Array:
    dtype = str(value.dtype).removeprefix("torch.")
    if dtype not in _NUMPY_DTYPES and dtype not in _TORCH_ONLY_DTYPES:
        raise not_encodable(f'a tensor has the dtype "{dtype}"')
    dense = value.detach().cpu().resolve_conj().resolve_neg().contiguous()
    flat = dense.as_strided([dense.numel()], [1])  # a single element may have any stride
    data = flat.view(torch.uint8).numpy() if flat.numel() > 0 else b""
    return Array(memoryview(data), dtype, tuple(value.shape))


def typed_array(view: int, data: bytearray) -> Any:
    """The value for a buffer that has arrived. It uses the memory of `data`."""
    if view in _BYTE_VIEWS:
        return bytes(data)
    if view not in _DTYPES:
        raise not_decodable("a buffer is of an unknown kind")
    return _shaped(data, _DTYPES[view], None, None)


def described_array(fields: list[Any], max_bytes: int) -> Any:
    """The array for the fields of a `ZeroCopyDescriptor`."""
    version, buffers, dtype, shape, strides, _transport, checksum = fields
    if type(version) is not int or version != 1 or not isinstance(buffers, list) or not buffers:
        raise not_decodable("a descriptor is malformed")
    parts = [memoryview(buffer) for buffer in buffers]
    if sum(part.nbytes for part in parts) > max_bytes:  # one buffer may be listed many times
        raise not_decodable("a descriptor has too many bytes")
    is_usable = len(parts) == 1 and not parts[0].readonly and parts[0].nbytes > 0
    data = parts[0].cast("B") if is_usable else bytearray().join(parts)
    if checksum is not None and (type(checksum) is not int or checksum != zlib.crc32(data)):
        raise not_decodable("the buffers of a descriptor do not have its checksum")
    if isinstance(dtype, str) and dtype in _TORCH_ONLY_DTYPES:
        raise not_decodable(f'numpy has no dtype "{dtype}", send the bytes as "uint8"')
    if dtype is not None and (not isinstance(dtype, str) or dtype not in _NUMPY_DTYPES):
        raise not_decodable("the dtype of a descriptor is unknown")
    if not _is_dimensions(shape) or not _is_dimensions(strides) or min(shape or [0]) < 0:
        raise not_decodable("the shape of a descriptor is malformed")
    return _shaped(data, dtype or "uint8", shape, strides)


def _is_dimensions(numbers: Any) -> bool:
    if numbers is None:
        return True
    is_list = isinstance(numbers, list) and len(numbers) <= _MAX_DIMENSIONS
    return is_list and all(type(number) is int for number in numbers)


def _shaped(
    data: bytearray | memoryview, dtype: str, shape: list[int] | None, strides: list[int] | None
) -> Any:
    """Both libraries raise `ValueError` or `TypeError` if the layout does not fit the bytes."""
    numpy = _numpy()
    if numpy is None:
        if strides is not None or dtype not in _FORMATS:
            raise not_decodable(f'this array of "{dtype}" needs numpy, install it')
        view: Any = memoryview(data)
        code = _FORMATS[dtype]
        return view.cast(code) if shape is None else view.cast(code, shape)
    if shape is None:
        return numpy.frombuffer(data, dtype)
    if strides is None:
        return numpy.frombuffer(data, dtype).reshape(shape)
    if len(data) == 0 and math.prod(shape) > 0:  # numpy checks no strides of an empty buffer
        raise not_decodable("a descriptor has elements but no bytes")
    return numpy.ndarray(shape, dtype, data, strides=strides)


@functools.cache
def _numpy() -> Any:
    try:
        return importlib.import_module("numpy")
    except ImportError:
        return None
