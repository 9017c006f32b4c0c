"""Two Ray actors mount themselves, and call each other and an actor in TypeScript.

pip install ray==2.61.0 .
python examples/ray/mounted.py
"""

import os
import secrets
import subprocess
from pathlib import Path

import pulsing_core as pul
import ray


@ray.remote
class Worker:
    def __init__(self, name):
        self.name = name
        pul.mount(self, name=name)

    def greet(self, msg):
        return f"{self.name} got {msg}"

    async def call_peer(self, peer, msg):
        return await (await pul.resolve(peer, timeout=60)).greet(msg)


os.environ["PULSING_PASSPHRASE"] = secrets.token_hex(32)  # the processes of this Ray inherit it
# Each worker process of Ray starts a node, and joins the others.
hook = {"worker_process_setup_hook": pul.bootstrap}
cluster = ray.init(num_cpus=2, runtime_env=hook, include_dashboard=False, logging_level="ERROR")
greeter = subprocess.Popen(
    ["deno", "run", "-A", Path(__file__).with_name("greeter.ts")],
    env=os.environ | {"RAY_ADDRESS": cluster["gcs_address"]},
)
try:
    ann = Worker.remote("ann")
    bob = Worker.remote("bob")
    for worker, peer in [(ann, "bob"), (bob, "ann"), (ann, "greeter"), (bob, "greeter")]:
        print(ray.get(worker.call_peer.remote(peer, "hello")))
finally:
    greeter.terminate()
