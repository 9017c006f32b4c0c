"""Ray's `ActorPool`, on its own cluster. It takes the commands of `workload.ts` on its input."""

import json
import os
import socket
import sys
import time
import zlib

import ray
from ray.util import ActorPool

TRIAL_BYTES = 1_000_000
TRIALS = 300
BLOCK = bytes([1]) * 131_072


def compute(item):
    checksum = 0
    for left in range(item["bytes"], 0, -len(BLOCK)):
        checksum = zlib.crc32(memoryview(BLOCK)[:left], checksum)
    return checksum + item["seed"]


@ray.remote
class Computer:
    def compute(self, item):
        return compute(item)


class Commands:
    def open(self, size):
        ray.init(
            address="local",
            num_cpus=size,
            include_dashboard=False,
            logging_level="ERROR",
            object_store_memory=80_000_000,
            _temp_dir=sys.argv[1],
        )
        actors = [Computer.remote() for _ in range(size)]
        ray.get([actor.compute.remote({"seed": 0, "bytes": 0}) for actor in actors])
        self.pool = ActorPool(actors)

    def bytesPerMs(self):
        least = float("inf")
        for seed in range(TRIALS):
            began = time.perf_counter()
            compute({"seed": seed, "bytes": TRIAL_BYTES})
            least = min(least, time.perf_counter() - began)
        return TRIAL_BYTES / least / 1_000

    def rate(self, count, length):
        first = compute({"seed": 0, "bytes": length})
        items = ({"seed": seed, "bytes": length} for seed in range(count))
        began = time.perf_counter()
        # `map` gives an actor its next item only after all earlier results, which is slower.
        results = list(
            self.pool.map_unordered(lambda actor, item: actor.compute.remote(item), items)
        )
        seconds = time.perf_counter() - began
        if sorted(results) != list(range(first, first + count)):
            raise RuntimeError("Cannot trust the bench: some results are wrong or missing")
        return count / seconds

    def close(self):
        ray.shutdown()


if [name for _, name in socket.if_nameindex()] != ["lo"]:
    sys.exit("Cannot start Ray: it could reach the internet")
os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
commands = Commands()
for line in sys.stdin:
    name, *args = json.loads(line)
    print("answer", json.dumps(getattr(commands, name)(*args)), flush=True)
