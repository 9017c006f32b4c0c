"""The same work as an actor class, and as a FastAPI application."""

import time


class Service:
    def add(self, n):
        return n + 1

    async def add_async(self, n):
        return n + 1

    async def count(self, n):
        for i in range(n):
            yield i

    def echo(self, array):
        return array

    def cpu_ms(self):
        return time.process_time() * 1000


class Embedder:
    def __init__(self):
        from sentence_transformers import SentenceTransformer

        self._model = SentenceTransformer("sentence-transformers/all-MiniLM-L6-v2")

    def embed(self, texts):
        return list(self._model.encode(texts))

    single = embed

    def cpu_ms(self):
        return time.process_time() * 1000


def application():
    """All routes are `async def`, which FastAPI runs fastest."""
    import numpy
    from fastapi import Body, FastAPI, Request, Response
    from fastapi.responses import StreamingResponse

    app = FastAPI()
    service = Service()

    @app.post("/add")
    async def add(n: int = Body()) -> int:
        return service.add(n)

    @app.post("/count")
    async def count(n: int = Body()):
        return StreamingResponse(f"{i}\n" async for i in service.count(n))

    @app.post("/echo")
    async def echo(request: Request):
        array = service.echo(numpy.frombuffer(await request.body(), "float32"))
        return Response(memoryview(array).cast("B"))

    @app.post("/cpu_ms")
    async def cpu_ms() -> float:
        return service.cpu_ms()

    return app
