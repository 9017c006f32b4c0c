"""A language model that streams while it holds a lock and has gradients turned off."""

import threading

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

MODEL = "distilbert/distilgpt2"


class Writer:
    def __init__(self):
        torch.set_num_threads(1)
        self._lock = threading.Lock()
        self._tokenizer = AutoTokenizer.from_pretrained(MODEL)
        self._model = AutoModelForCausalLM.from_pretrained(MODEL)

    def tokens(self, prompt: str, count: int):
        ids = self._tokenizer.encode(prompt)
        with self._lock, torch.no_grad():
            for _ in range(count):
                logits = self._model(torch.tensor([ids])).logits
                ids.append(int(logits[0, -1].numpy().argmax()))  # `numpy` raises with gradients
                yield self._tokenizer.decode(ids[-1])

    def text(self, prompt: str, count: int, temperature: float):
        """The same text from transformers itself, which refuses an `int` as the temperature."""
        inputs = self._tokenizer(prompt, return_tensors="pt")
        [ids] = self._model.generate(
            **inputs, max_new_tokens=count, do_sample=True, top_k=1, temperature=temperature
        )
        return self._tokenizer.decode(ids[-count:])

    def has_gradients(self):
        return torch.is_grad_enabled()
