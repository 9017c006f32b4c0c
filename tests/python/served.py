"""The classes of `command_test.ts`."""

import asyncio
import decimal
import os
import time
import uuid

GPU = os.environ.get("CUDA_VISIBLE_DEVICES")
decimal.getcontext().prec = 5


class GPUModel:
    def __init__(self, hold=""):
        while os.path.exists(hold):
            time.sleep(0.02)

    def embed(self, texts):
        return [[int(GPU)] for _ in texts]

    def pid(self):
        return os.getpid()

    def threads(self):
        return os.environ.get("OMP_NUM_THREADS")

    def version(self, value: uuid.UUID):
        return value.version

    def precision(self):
        return decimal.getcontext().prec

    def fail(self):
        raise ValueError("a bad input")


class Overlapping:
    running = 0

    async def work(self):
        self.running += 1
        await asyncio.sleep(0.01)
        self.running -= 1
        return self.running

    async def words(self):
        yield "a"


class Generating(Overlapping):
    def words(self):
        yield "a"


class Wrapping(Overlapping):
    def words(self):
        return self._words()

    def _words(self):
        yield "a"


class Needy:
    def __init__(self, size):
        pass


class Loading:
    def __init__(self):
        if GPU == "1":
            self.load_weights()
        time.sleep(600)

    def load_weights(self):
        raise MemoryError("the GPU is full")
