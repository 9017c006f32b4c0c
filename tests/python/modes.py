"""Generators that yield inside the modes of torch. It is imported late, as many classes do."""

import contextlib


class Modes:
    def seen(self):
        """What an operation does now."""
        import torch

        weights = torch.ones(1, 1, requires_grad=True)
        product = weights @ weights
        return [product.requires_grad, product.is_inference(), str(product.dtype)]

    def inside(self, *names):
        import torch

        with contextlib.ExitStack() as modes:
            for name in names:
                args = ["cpu"] if name == "autocast" else []
                modes.enter_context(getattr(torch, name)(*args))
            while True:
                yield self.seen()

    def set_gradients(self, are_on):
        import torch

        torch.set_grad_enabled(are_on)
