"""Asks the agent and prints its answer as it arrives. Needs only Python's standard library.

python3 ask.py "email bob hello" [--url http://127.0.0.1:7800] [--user guest]
"""

import argparse
import http.client
import json
import sys
import time
import urllib.error
import urllib.request
import uuid

ATTEMPTS = 60

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("question")
parser.add_argument("--url", default="http://127.0.0.1:7800")
parser.add_argument("--user", default="guest")
flags = parser.parse_args()
run = f"{flags.url.rstrip('/')}/workflows/answer/{flags.user}/{uuid.uuid4().hex}"


def call(path, *args):
    """Posts to the run. Every call of this program is safe to repeat."""
    headers = {"authorization": f"Bearer {flags.user}"}
    request = urllib.request.Request(f"{run}/{path}", json.dumps(args).encode(), headers)
    for _ in range(ATTEMPTS):
        try:
            return urllib.request.urlopen(request)
        except urllib.error.HTTPError as error:
            if error.code not in (429, 502, 503):
                sys.exit(error.read().decode())
        except OSError:
            pass
        time.sleep(1)
    sys.exit(f"Cannot reach {flags.url}: start the agent, or pass --url")


def output():
    """Yields the events of the run. After a lost connection, it goes on at the next index."""
    index = 0
    while True:
        try:
            for line in call(f"output?from={index}"):
                if line.startswith(b"event: end"):
                    return
                if line.startswith(b"event: error") or not line.endswith(b"\n"):
                    break
                if line.startswith(b"data: "):
                    event = json.loads(line[6:])
                    index = event["index"] + 1
                    yield event
        except (OSError, http.client.HTTPException):
            pass
        time.sleep(1)


parts = [{"type": "text", "text": flags.question}]
call("start", {"id": uuid.uuid4().hex, "role": "user", "parts": parts})
for event in output():
    chunk = event.get("value", {"type": "retry"})
    if chunk["type"] == "retry":
        print("\n[This step begins again.]")
    elif chunk["type"] == "text-delta":
        print(chunk["delta"], end="", flush=True)
    elif chunk["type"] == "text-end":
        print()
    elif chunk["type"] == "tool-input-available":
        print(f"[{chunk['toolName']} {json.dumps(chunk['input'])}]")
    elif chunk["type"] == "tool-approval-request":
        approved = input("Approve? [y/N] ").strip().lower() == "y"
        approval = chunk["approvalId"]
        call("send", f"approval:{approval}", {"approved": approved}, {"id": approval})
call("result")  # ends this program with the error of a run that has failed
