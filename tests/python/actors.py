"""The classes that the tests of Python actors spawn."""

import asyncio
import ctypes
import dataclasses
import decimal
import os
import subprocess
import sys
import threading
import time
import warnings
from pathlib import Path

import pulsing_core as pul


def square(n):
    return n * n


class Panic(BaseException):
    """What a library in Rust raises."""


class Worker:
    def __init__(self, notes=None, flaw=""):
        self._loop = asyncio.get_event_loop()
        self._started = asyncio.run(asyncio.sleep(0, "started"))
        decimal.setcontext(decimal.Context(prec=3))
        self._notes = notes and Path(notes)
        self._log = []
        self._flaw = flaw
        if flaw == "init":
            raise ValueError("no model")
        if flaw == "exit":
            os._exit(7)
        if flaw == "slow":
            self._note(os.getpid())
            time.sleep(600)

    async def on_start(self):
        self._log.append("on_start")

    def on_stop(self):
        self._note("on_stop")
        if self._flaw == "hang":
            time.sleep(600)

    def _note(self, text):
        if self._notes:
            with self._notes.open("a") as file:
                print(text, file=file)

    @property
    def broken(self):
        raise AssertionError("a property was read")

    def log(self):
        return self._log

    def pid(self):
        return os.getpid()

    def facts(self):
        is_main = threading.current_thread() is threading.main_thread()
        return [is_main, os.environ.get("GREETING"), "PATH" in os.environ, sys.stdin.read()]

    def threads(self):
        return os.environ.get("OMP_NUM_THREADS")

    def own_loop(self):
        return [self._started, asyncio.run(asyncio.sleep(0, "ran")), str(decimal.Decimal(1) / 3)]

    def shared_loop(self):
        return asyncio.get_event_loop().run_until_complete(self.call("witness", "whoAmI"))

    async def has_loop_of_init(self):
        return asyncio.get_running_loop() is self._loop

    def call_in_own_loop(self):
        return asyncio.run(pul.resolve("witness"))

    def shout(self):
        print("printed")
        os.write(1, b"written\n")
        print("complained", file=sys.stderr)
        return "answer"

    def is_output_blocking(self):
        return os.get_blocking(1) and os.get_blocking(2)

    def greet(self, name="you", mark="!"):
        return f"hello {name}{mark}"

    def fail(self):
        try:
            self._divide()
        except ZeroDivisionError as error:
            raise KeyError("outer") from error

    def fail_with_status(self):
        error = ValueError("too many requests")
        vars(error).update(status=429, headers={}, _key="private")
        raise error

    def status_of(self, error):
        return error.status

    def panic(self):
        raise Panic("in native code")

    async def panic_later(self):
        self.panic()

    def _divide(self):
        return 1 / 0

    def refuse(self):
        raise pul.PulsingBusinessError(402, "too poor", {"left": 3})

    def unsendable(self):
        return object()

    def exit(self, code):
        sys.exit(code)

    def block(self, seconds):
        self._note("blocking")
        ctypes.PyDLL(None).sleep(seconds)  # holds the GIL

    def spin(self):
        self._note("spinning")
        while not pul.context().cancelled:
            pass
        self._log.append("saw the cancel")

    async def forget(self, witness):
        with warnings.catch_warnings(record=True) as caught:
            witness.fail()
            await witness.whoAmI()
            await asyncio.create_task(witness.whoAmI())
            async for _ in witness.count():
                break
        return [f"{Path(one.filename).name}: {one.message}" for one in caught]

    def wait_for_file(self, path):
        self._note("waiting")
        while not os.path.exists(path):
            time.sleep(0.005)

    def slow_items(self):
        try:
            for n in range(1_000):
                self._log.append(n)
                yield n
                time.sleep(0.05)
        finally:
            self._log.append("closed")

    async def sleep(self):
        self._note("sleeping")
        await asyncio.sleep(600)

    def children(self):
        """Starts a program, and a forked copy of this process."""
        program = subprocess.Popen(["sleep", "600"])
        forked = os.fork()
        if forked == 0:
            time.sleep(600)
        return [program.pid, forked]

    def squares(self, numbers):
        import multiprocessing

        with multiprocessing.get_context("spawn").Pool(1) as pool:
            return pool.map(square, numbers)

    def upper(self, texts):
        self._log.append(texts)
        if "bad" in texts:
            raise ValueError("a bad text")
        return [text.upper() for text in texts]

    def chat(self, request):
        yield from ["You said: ", request["messages"][0]["content"]]

    def embed(self, texts, options):
        return [[len(text), 0.5] for text in texts]

    def who(self):
        return [pul.context().user, pul.context().headers]

    async def call(self, name, method, *args):
        actor = await pul.resolve(name, timeout=5)
        return await asyncio.create_task(getattr(actor, method)(*args))

    async def call_twice(self, name, between):
        actor = await pul.resolve(name)
        first = await actor.whoAmI()
        await between.replace()
        return [first, await actor.whoAmI()]

    async def read(self, name, count):
        items = []
        async for item in (await pul.resolve(name)).count():
            items.append(item)
            if len(items) == count:
                break
        return items

    async def failure(self, name, method):
        try:
            await getattr(await pul.resolve(name), method)()
        except pul.PulsingBusinessError as error:
            return [error.code, error.message, error.details]
        except pul.PulsingError as error:
            return [error.kind, error.retryable]


@dataclasses.dataclass
class Point:
    x: int
    tags: tuple


class Values:
    def echo(self, value):
        return value

    def show(self, value):
        if isinstance(value, memoryview):
            return f"memoryview {value.format} {value.tolist()}"
        if type(value).__module__ == "numpy":
            return f"{value.dtype} {value.shape} {value.tolist()} {value.flags.writeable}"
        return repr(value)

    def evaluate(self, code):
        """The value of a Python expression."""
        return eval(code, {"__name__": "code", "Point": Point, "module": __import__})

    def reused(self, count):
        numpy = __import__("numpy")
        array = numpy.zeros(1_000_000, "float32")
        for n in range(count):
            array[:] = n
            yield array
