"""Starts a Deno and a Bun node inside Ray actors, then a program that calls them.

pip install ray==2.61.0
python examples/ray/main.py
"""

import os
import secrets
import subprocess
from pathlib import Path

import ray

FOLDER = Path(__file__).parent
RUN = {"deno": ["deno", "run", "-A"], "bun": ["bun", "run"]}


@ray.remote
class Node:
    """Holds a process, which Ray ends together with the actor."""

    def __init__(self, runtime):
        command = [*RUN[runtime], FOLDER / "node.ts", runtime]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def line(self):
        return self.process.stdout.readline().strip()


# The processes of this Ray inherit it. In an existing cluster, put it into `runtime_env`.
os.environ["PULSING_PASSPHRASE"] = secrets.token_hex(32)
ray.init(num_cpus=2, include_dashboard=False, logging_level="ERROR")
nodes = [Node.remote(runtime) for runtime in RUN]
print(*ray.get([node.line.remote() for node in nodes]), sep="\n", flush=True)

# Ray does not start this program, so it needs the address of the head.
address = ray.get_runtime_context().gcs_address
caller = [*RUN["deno"], FOLDER / "caller.ts"]
subprocess.run(caller, env={**os.environ, "RAY_ADDRESS": address}, check=True)
