"""A program that joins the cluster of a seed, and asserts what it finds there.

usage: program.py SEED PASSPHRASE shutdown|wait
"""

import asyncio
import contextlib
import os
import sys
import threading

import pulsing_core as pul

SEED, PASSPHRASE, ENDING = sys.argv[1:]


class Trainer:
    def __init__(self):
        self.loop = asyncio.get_running_loop()

    def step(self, n):
        return [n + 1, asyncio.get_running_loop() is self.loop]

    async def losses(self):
        for loss in (0.5, 0.25):
            yield loss


@contextlib.contextmanager
def fails_with(kind):
    try:
        yield
    except pul.PulsingError as error:
        assert error.kind == kind, (error.kind, error)
    else:
        raise AssertionError(f'nothing has failed with "{kind}"')


async def read_words(agent, words):
    words.extend([word async for word in agent.reply("a b")])


async def main():
    with fails_with("not-initialized"):
        await pul.resolve("agent")
    addr = await pul.init(addr="127.0.0.1:0", seeds=[SEED], passphrase=PASSPHRASE)
    assert addr.startswith("127.0.0.1:")
    assert os.get_blocking(1) and os.get_blocking(2)
    with fails_with("already-initialized"):
        await pul.init()

    pul.mount(Trainer(), name="trainer")
    with fails_with("actor-exists"):
        pul.mount(object(), name="trainer")
    pul.mount(Trainer(), name="brief", public=False)
    brief = await pul.resolve("brief")
    assert await brief.step(1) == [2, True]
    pul.unmount("brief")
    with fails_with("actor-not-found"):
        await pul.resolve("brief")

    agent = await pul.resolve("agent", timeout=30)
    assert await agent.ask("hello") == "HELLO"
    assert await agent.train() == [[2, True], [0.5, 0.25]]
    agent.ask("never sent")
    with contextlib.suppress(asyncio.TimeoutError):
        await asyncio.wait_for(agent.wait(), 0.2)
    words = []
    other_loop = threading.Thread(target=asyncio.run, args=[read_words(agent, words)])
    other_loop.start()
    await asyncio.to_thread(other_loop.join)
    assert words == ["a", "b"]

    print("checked", flush=True)
    if ENDING == "wait":
        await asyncio.sleep(600)
    await pul.shutdown()
    with fails_with("node-lost"):
        await agent.ask("too late")


asyncio.run(main())
