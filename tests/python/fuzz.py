"""Feeds changed vectors of the protocol to the Python decoder and to a whole link.

A value must be read or refused as "not-decodable". A link must go on or close. Neither may raise
anything else or take long. Inputs that lead to a new outcome are changed further.
"""

import argparse
import asyncio
import logging
import random
import re
import sys
import time

from bare_link import LIMITS, STREAM_ARGUMENT, Target, ask, bare_link, frame, vectors

# isort: split
from pulsing_core import PulsingError
from pulsing_core._calls import ServedObject
from pulsing_core._decoder import decode
from pulsing_core._encoder import encode

# Seconds of CPU for one input. The first array also imports numpy.
MAX_SECONDS = 5
MAX_INPUT_BYTES = 20_000
MAX_CORPUS = 5_000
EDGES = [b"\0", b"\x7f", b"\x80", b"\xff", b"\xff" * 4, b"\x7f" + b"\xff" * 7, b"\x91" * 300]


def mutated(rng, corpus):
    data = bytearray(rng.choice(corpus))
    for _ in range(rng.choice([1, 1, 2, 4])):
        at = rng.randint(0, len(data))
        other = rng.choice(corpus)
        start = rng.randint(0, len(other))
        piece = rng.choice([rng.randbytes(1), rng.choice(EDGES), other[start:], other, b""])
        data[at : at + rng.choice([0, 1, len(piece), rng.randint(0, 8)])] = piece
    return bytes(data[:MAX_INPUT_BYTES])


async def try_value(data, link):
    link.receivers.clear()
    try:
        value = decode(data, 0, [bytearray(8)], LIMITS, link)
    except PulsingError as error:
        assert error.kind == "not-decodable", error
        return re.sub(r"\d+", "", error.message)
    try:
        encode(value, LIMITS)
    except PulsingError as error:
        assert error.kind == "not-encodable", error
    return type(value).__name__, data[:1], len(data).bit_length()


async def try_link(data, _):
    link, node = bare_link()
    link.objects["t"] = ServedObject(Target())
    with node:
        node.sendall(data)
        link.connection.receive()
        for _ in range(4):
            await asyncio.sleep(0)
        outcome = (link._why_closed[:40], len(link.calls), len(link.producers), len(link.receivers))
        link.connection.close("done")
    return re.sub(r"\d{2,}", "", str(outcome))


async def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=20)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    flags = parser.parse_args()
    logging.disable()
    unhandled = []
    asyncio.get_running_loop().set_exception_handler(lambda _, facts: unhandled.append(facts))
    values = [*vectors("codec").values(), bytes.fromhex("c7090c090000000000000008")]
    upload = ask(b"read", STREAM_ARGUMENT) + frame(0x20, b"\3\0\1")
    calls = [upload, ask(b"count", b""), *(ask(b"echo", b"\x91" + value) for value in values)]
    link, _node = bare_link()
    for attempt, corpus in [(try_value, values), (try_link, [*vectors("frames").values(), *calls])]:
        rng = random.Random(flags.seed)
        outcomes = set()
        count = 0
        deadline = time.monotonic() + flags.seconds / 2
        while time.monotonic() < deadline:
            data = mutated(rng, corpus)
            began = time.process_time()
            try:
                outcome = await attempt(data, link)
                assert not unhandled, unhandled
                assert time.process_time() - began < MAX_SECONDS, "it took too long"
            except Exception:
                print(f"{attempt.__name__}, seed {flags.seed}: {data.hex()}", file=sys.stderr)
                raise
            if outcome not in outcomes and len(corpus) < MAX_CORPUS:
                outcomes.add(outcome)
                corpus.append(data)
            count += 1
        print(f"{attempt.__name__}: {count} inputs, {len(outcomes)} outcomes, seed {flags.seed}")


asyncio.run(main())
