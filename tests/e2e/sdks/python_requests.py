"""Sends chat requests, each on a new connection, and prints how many had which outcome."""

import collections
import json
import random
import sys
import zlib

import openai

address, count, most_bytes = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
client = openai.OpenAI(
    base_url=f"http://{address}/v1",
    api_key="none",
    max_retries=0,
    timeout=60,
    default_headers={"Connection": "close"},
    http_client=openai.DefaultHttpxClient(trust_env=False),  # no proxy
)
chance = random.Random(1)
text = chance.randbytes(most_bytes // 2).hex()
outcomes = collections.Counter()
sys.addaudithook(lambda event, _: event == "socket.connect" and outcomes.update(["connections"]))
for number in range(count):
    # Short bodies follow their head most closely, so each order of magnitude is as likely.
    length = most_bytes if number == 0 else int(most_bytes ** chance.random())
    content = text[len(text) - length :]
    try:
        answer = client.chat.completions.create(
            model="checksum", messages=[{"role": "user", "content": content}]
        )
        is_intact = answer.choices[0].message.content == str(zlib.crc32(content.encode()))
        outcomes["intact" if is_intact else "changed"] += 1
    except openai.OpenAIError as error:
        outcomes[f"{type(error).__name__}: {error}"] += 1
print(json.dumps(outcomes))
