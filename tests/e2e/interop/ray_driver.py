"""Starts nodes inside the actors of a Ray cluster of its own, and ends the one they joined through.

Prints one line of JSON: what the nodes said, and which of them were written down as the first.

usage: ray_driver.py SCRIPT SIZE COMMANDS
"""

import json
import os
import subprocess
import sys
import tempfile
import time

import ray
from ray.experimental.internal_kv import _internal_kv_get, _internal_kv_list

SCRIPT, SIZE, COMMANDS = sys.argv[1], int(sys.argv[2]), json.loads(sys.argv[3])
NAMESPACE = b"pulsing-ts"


@ray.remote(num_cpus=0)
class Node:
    """Holds a process, which Ray ends together with the actor."""

    def __init__(self, command):
        variables = {**os.environ, "STARTED_AT": str(time.time() * 1000)}
        self.process = subprocess.Popen(
            [*command, SCRIPT, str(SIZE)],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            env=variables,
        )

    def line(self):
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError(self.process.stderr.read())
        return json.loads(line)


def records():
    """The log of seeds, the last record at the end."""
    keys = sorted(_internal_kv_list(b"seed/", namespace=NAMESPACE))
    values = [_internal_kv_get(key, namespace=NAMESPACE) for key in keys]
    # One that has a successor may be gone by now: then there is a newer one.
    return [json.loads(value) for value in values if value is not None] or records()


def seeds():
    return [record["seed"]["nodeId"] for record in records()]


def lines(nodes):
    return ray.get([node.line.remote() for node in nodes])


def wait_for(condition):
    deadline = time.monotonic() + 40
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.05)


with tempfile.TemporaryDirectory(prefix="ray", ignore_cleanup_errors=True) as folder:
    ray.init(
        num_cpus=2,
        include_dashboard=False,
        logging_level="ERROR",
        object_store_memory=80_000_000,
        _temp_dir=folder,
        _node_ip_address=sys.argv[4],
    )
    nodes = [Node.remote(COMMANDS[index % len(COMMANDS)]) for index in range(SIZE)]
    report = {"ready": lines(nodes), "met": lines(nodes), "seeds": seeds()}
    (seed,) = report["seeds"]
    wait_for(lambda: len(records()[-1]["deputies"]) == SIZE - 1)
    report["deputies"] = len(records()[-1]["deputies"])
    ray.kill(nodes[[ready["nodeId"] for ready in report["ready"]].index(seed)])
    late = Node.remote(COMMANDS[0])
    report["late"] = lines([late]) + lines([late])
    wait_for(lambda: seeds()[-1] != seed)
    report["successor"] = seeds()[-1]
    ray.shutdown()
print(json.dumps(report))
