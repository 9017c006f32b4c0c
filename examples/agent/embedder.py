"""The embeddings of `--python-embeddings`. It needs `pip install sentence-transformers`."""

from sentence_transformers import SentenceTransformer


class Embedder:
    def __init__(self, model):
        self.model = SentenceTransformer(model)

    def embed(self, texts):
        return list(self.model.encode(texts))
