"""A rank of torchrun: mounts an object, and calls the other rank and an actor in TypeScript."""

import asyncio
import os
import threading

import pulsing_core as pul

RANK = int(os.environ["RANK"])


class Trainer:
    def __init__(self):
        self.may_end = threading.Event()

    def greet(self, name):
        return f"rank {RANK} greets {name}"

    def end(self):
        self.may_end.set()


async def main():
    peer = await pul.resolve(f"trainer-{1 - RANK}", timeout=60)
    greeter = await pul.resolve("greeter", timeout=60)
    os.write(1, f"{await peer.greet(f'rank {RANK}')}\n".encode())
    os.write(1, f"{await greeter.callBack(f'trainer-{RANK}')}\n".encode())
    await peer.end()
    await asyncio.to_thread(trainer.may_end.wait)
    await pul.shutdown()


assert pul.bootstrap(wait_timeout=60)
trainer = Trainer()
pul.mount(trainer, name=f"trainer-{RANK}")
asyncio.run(main())
