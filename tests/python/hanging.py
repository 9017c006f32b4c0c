"""A member of a pool that hangs on some inputs."""

import os
import time


class Parser:
    def parse(self, n, hangs):
        while hangs:
            time.sleep(1)
        return n

    def pid(self):
        return os.getpid()

    async def parse_later(self, n, hangs):
        return self.parse(n, hangs)

    def lines(self):
        yield 1
        self.parse(0, True)
