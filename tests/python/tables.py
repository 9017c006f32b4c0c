"""Everyday code with numpy, pandas and pydantic."""

import os

import numpy as np
import pandas as pd
import pydantic


class Order(pydantic.BaseModel):
    price: float = pydantic.Field(gt=0)
    link: pydantic.HttpUrl = pydantic.Field(alias="href")


class Tables:
    def evaluate(self, code):
        return eval(code, {"np": np, "pd": pd, "pydantic": pydantic})

    def pid(self):
        return os.getpid()

    def cheapest(self, orders: list[Order]):
        return min(orders, key=lambda order: order.price)

    def matrix(self, rows, dtype):
        return np.array(rows, dtype)

    def listed(self, rows, dtype):
        return list(self.matrix(rows, dtype))

    def embed(self, texts):
        return np.array([[len(text), 0.5] for text in texts], "float32")
