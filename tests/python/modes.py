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

    def predictions(self):
        """What one layer answers before and after a change of its weight."""
        import torch

        layer = torch.nn.Linear(1, 1, bias=False)
        answers = []
        for weight in [1, 2]:
            with torch.no_grad():
                layer.weight.fill_(weight)
            with torch.autocast("cpu"):
                answers.append(layer(torch.ones(1, 1)).item())
        return answers

    def set_gradients(self, are_on):
        import torch

        torch.set_grad_enabled(are_on)
