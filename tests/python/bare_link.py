"""The package of this checkout with a link to no node, for the vectors and the fuzzer."""

import asyncio
import json
import socket
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
sys.path.insert(0, str(ROOT / "lib" / "python"))

from pulsing_core._link import Link  # noqa: E402
from pulsing_core._wire import Limits  # noqa: E402

LIMITS = Limits(
    max_depth=256,
    max_message_objects=10_000,
    max_message_bytes=1_000_000,
    chunk_threshold_bytes=65_536,
    chunk_bytes=65_536,
    stream_window_items=16,
    stream_window_bytes=65_536,
)

# A list of arguments that has only the stream with the id 3.
STREAM_ARGUMENT = bytes.fromhex("91d70b4008000000000000")


class Target:
    def echo(self, *values):
        return values

    async def read(self, items):
        return [item async for item in items]

    def count(self):
        yield from range(100)


def frame(kind, payload):
    return (len(payload) + 1).to_bytes(4, "big") + bytes([kind]) + payload


def ask(method, body, call_id=1):
    return frame(0x11, bytes([call_id]) + b"\1\0\1t\0" + bytes([len(method)]) + method + body)


def vectors(name):
    hexes = json.loads((ROOT / "tests" / "compatibility" / "vectors" / f"{name}.json").read_text())
    return {what: bytes.fromhex(text) for what, text in hexes.items()}


def bare_link():
    """A link, and the node's end of its socket."""
    ours, theirs = socket.socketpair()
    return Link(ours, LIMITS, asyncio.get_running_loop()), theirs
