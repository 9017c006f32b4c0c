"""Checks the Python codec and its frames against the vectors of the protocol."""

import asyncio
import importlib.util
import socket
from datetime import UTC, datetime

from bare_link import LIMITS, STREAM_ARGUMENT, Target, ask, bare_link, vectors

# isort: split
from pulsing_core import PulsingError
from pulsing_core._calls import ServedObject
from pulsing_core._connection import Connection
from pulsing_core._decoder import decode
from pulsing_core._encoder import encode

VALUES = {
    "null": None,
    "true": True,
    "undefined": None,
    "positive fixint": 7,
    "negative fixint": -3,
    "uint16": 1_000,
    "uint32": 4_000_000_000,
    "int32": -40_000,
    "float64": 1.5,
    "negative zero": -0.0,
    "not a number": float("nan"),
    "bigint": -(2**64),
    "text": "abc",
    "text beyond ASCII": "grüße",
    "half of a surrogate pair": "a\ud83d",
    "array": [1, "a", None],
    "record": {"id": 7, "ok": True},
    "date": datetime.fromtimestamp(1_700_000_000, UTC),
    "map": {"k": 1},
    "set": {1, 2},
    "Uint8Array": b"\1\2\3",
    "ArrayBuffer": b"\1\2",
    "DataView": b"\1\2",
    "Buffer": b"\1\2\3",
    "shared reference": [{"a": 1}, {"a": 1}],
}
ARRAYS = {
    "Int8Array": [-1],
    "Uint8ClampedArray": [255],
    "Int16Array": [-2],
    "Uint16Array": [2],
    "Int32Array": [-3],
    "Uint32Array": [3],
    "Float32Array": [1.5],
    "Float64Array": [1.5],
    "BigInt64Array": [-4],
    "BigUint64Array": [4],
    "Float16Array": [1.5],
    "descriptor of buffers": [1.5, 2.5],
    "descriptor of buffers, bare": [7],
}
NEED_NUMPY = ("Float16Array", "descriptor of buffers")
# Writers need not choose the shortest form, and some types have one equivalent in Python.
WRITTEN_OTHERWISE = (
    *("undefined", "uint16", "uint32", "text beyond ASCII", "map", "error"),
    "half of a surrogate pair",
    *("ArrayBuffer", "DataView", "Buffer", "Uint8ClampedArray"),
    *("descriptor of buffers", "descriptor of buffers, bare"),
)


def check_value(what, data, link):
    if what in NEED_NUMPY and importlib.util.find_spec("numpy") is None:
        return
    try:
        value = decode(data, 0, (), LIMITS, link)
    except PulsingError as error:
        assert what == "regular expression" or what.startswith("message"), (what, error)
        return
    if what == "error":
        assert (value.name, str(value)) == ("TypeError", "bad")
    elif what in ARRAYS:
        assert value.tolist() == ARRAYS[what], (what, value)
    else:
        assert repr(value) == repr(VALUES[what]), (what, value)
    assert what in WRITTEN_OTHERWISE or encode(value, LIMITS) == [data], what


def frames_in(data, step):
    """The frames in some bytes, if they arrive in pieces of `step` bytes."""
    frames = []
    loop = asyncio.get_running_loop()
    ours, theirs = socket.socketpair()
    with theirs:
        connection = Connection(ours, LIMITS, loop, frames.append, frames.append)
        for start in range(0, len(data), step):
            theirs.sendall(data[start : start + step])
            connection.receive()
        found = [(frame.kind, frame.data[frame.position :], frame.segments) for frame in frames]
        connection.close("done")
    return found


async def check_ids_in_use():
    """A second call or stream must not take the place of an open one, which would never end."""
    link, node = bare_link()
    link.objects["t"] = ServedObject(Target())
    with node:
        node.sendall(ask(b"read", STREAM_ARGUMENT) + ask(b"read", STREAM_ARGUMENT, call_id=5))
        link.connection.receive()
        assert list(link.calls) == [1]
        node.sendall(ask(b"read", STREAM_ARGUMENT))
        link.connection.receive()
        assert not link.connection.is_open


async def main():
    link, node = bare_link()
    with node:
        for what, data in vectors("codec").items():
            check_value(what, data, link)
        link.connection.close("done")
    frames = vectors("frames")
    for what, data in frames.items():
        assert frames_in(data, 1) == frames_in(data, len(data)), what
    assert frames_in(frames["item, the first"], 1) == [(0x20, b"\4\0\xa1a", [])]
    assert frames_in(frames["drop, before the first chunk"], 1) == []
    in_chunks = frames_in(frames["bulk, a body in two chunks"], 3)
    assert in_chunks == [(0x13, b"\x09", [b"\xaa0123456789"])]
    ((_, _, (body, *buffers)),) = frames_in(frames["bulk, a buffer beside the body"], 5)
    assert decode(body, 0, buffers, LIMITS, link).tolist() == [1, 2]
    await check_ids_in_use()


asyncio.run(main())
