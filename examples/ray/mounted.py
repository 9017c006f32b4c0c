"""Two Ray actors mount themselves, and call each other and an actor in TypeScript.

pip install ray==2.58.0 .
python examples/ray/mounted.py
"""

import subprocess
from pathlib import Path

import pulsing_core as pul
import ray


@ray.remote
class Worker:
    def __init__(self, name):
        self.name = name
        pul.bootstrap(wait_timeout=60)
        pul.mount(self, name=name)

    def greet(self, msg):
        return f"{self.name} got {msg}"

    async def call_peer(self, peer, msg):
        return await (await pul.resolve(peer, timeout=60)).greet(msg)


@ray.remote
class TypeScriptNode:
    """Holds a process, which Ray ends together with the actor."""

    def __init__(self, script):
        self.process = subprocess.Popen(["deno", "run", "-A", script])


ray.init(num_cpus=3, include_dashboard=False, logging_level="ERROR")
node = TypeScriptNode.remote(Path(__file__).with_name("greeter.ts"))
ann = Worker.remote("ann")
bob = Worker.remote("bob")
for worker, peer in [(ann, "bob"), (bob, "ann"), (ann, "greeter"), (bob, "greeter")]:
    print(ray.get(worker.call_peer.remote(peer, "hello")))
