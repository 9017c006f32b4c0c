"""The model of `embed_script.ts`."""

import os
import time

from sentence_transformers import SentenceTransformer


class Embedder:
    def __init__(self):
        self._model = SentenceTransformer("sentence-transformers/all-MiniLM-L6-v2")
        self._sizes = []

    def embed(self, texts):
        self._sizes.append(len(texts))
        return list(self._model.encode(texts))

    def sizes(self):
        return self._sizes

    def pid(self):
        return os.getpid()

    def sleep(self):
        time.sleep(600)
