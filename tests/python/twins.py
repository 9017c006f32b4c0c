"""The classes of `tests/compatibility/distances/subjects.ts`, with the same names of methods."""

import asyncio

import pulsing_core as pul


class Failing:
    def __init__(self, errors):
        self._errors = errors

    def _make(self, what):
        if what == "a refusal whose details cannot leave":
            return pul.PulsingBusinessError(409, "busy", {"retry": lambda: 1})
        if what == "a key that is none":
            return {"__proto__": 1}
        return self._errors.get(what) or {"list": [1, {"deep": object()}]}


class Subject(Failing):
    def __init__(self, errors, start=0):
        super().__init__(errors)
        self._value = start
        self._notes = []
        self._waiting = 0
        self._reasons = []

    def echo(self, value):
        return value

    async def echoLater(self, value):
        await asyncio.sleep(0)
        return value

    def nothing(self):
        pass

    def list(self, *values):
        return values

    def add(self, by=1):
        self._value += by
        return self._value

    async def addLater(self, by=1):
        await asyncio.sleep(0)
        return self.add(by)

    def get(self):
        return self._value

    def note(self, value):
        self._notes.append(value)

    def notes(self):
        return self._notes

    async def noteAfter(self, value, gate):
        await getattr(gate, "pass")()
        return value

    def fail(self, what):
        raise self._make(what)

    async def failLater(self, what):
        await asyncio.sleep(0)
        raise self._make(what)

    def give(self, what):
        return self._make(what)

    async def wait(self):
        self._waiting += 1
        try:
            await asyncio.Event().wait()
        finally:
            self._reasons.append("CancelledError")

    def waits(self):
        return {"began": self._waiting, "reasons": self._reasons}

    async def hold(self, gate):
        await getattr(gate, "pass")()
        return "held"

    async def relay(self, target, method, args=()):
        return await getattr(target, method)(*args)

    async def ask(self, ref, message):
        return await getattr(ref, message["__call__"])(*message.get("args", []))


class Sequential(Subject):
    async def numbers(self, n):
        for i in range(n):
            yield i


class Streams(Failing):
    def __init__(self, errors):
        super().__init__(errors)
        self._state = {"produced": 0, "finished": 0, "aborted": 0}

    async def count(self, n):
        try:
            i = 0
            while i < n:
                self._state["produced"] += 1
                yield i
                i += 1
        finally:
            self._state["finished"] += 1
            self._state["aborted"] += pul.context().cancelled

    def countNow(self, n):
        yield from range(n)

    async def failAt(self, n, what):
        async for i in self.count(n):
            yield i
        raise self._make(what)

    async def items(self, items):
        for item in items:
            yield item

    async def given(self, what):
        yield 1
        yield self._make(what)

    def blocks(self, count, size):
        return (bytes([i]) * size for i in range(count))

    def web(self, n):
        return iter(range(n))

    async def doubled(self, numbers):
        async for n in numbers:
            yield 2 * n

    async def sum(self, numbers):
        return sum([n async for n in numbers])

    sumWhileWanted = sum

    async def first(self, numbers, count):
        return [await anext(numbers) for _ in range(count)]

    async def read(self, items):
        heard = []
        try:
            async for item in items:
                heard.append(str(item))
        except pul.PulsingError as error:
            heard.append(f"thrown {error}")
        return heard

    async def readAll(self, lists):
        return await asyncio.gather(*map(self.read, lists))

    def state(self):
        return self._state
