"""The SDKs for Python against routers: python_clients.py openai|langchain NAME=URL..."""

import json
import sys
import traceback

import openai
from pydantic import BaseModel

MODEL = "llm"


class City(BaseModel):
    city: str


class Nothing(BaseModel):
    pass


TOOLS = [
    openai.pydantic_function_tool(Nothing, name="time"),
    openai.pydantic_function_tool(City, name="weather"),
]


def user(text: str) -> dict:
    return {"role": "user", "content": text}


def run_tool(name: str, arguments: dict) -> str:
    return "noon" if name == "time" else f"rain in {arguments['city']}"


class Chat:
    """`ask` adds the model's turn to the history, and returns the pieces of its text."""

    def __init__(self, url: str):
        self.api = openai.OpenAI(base_url=url).chat.completions

    def ask(self, history: list, is_streamed: bool, **more) -> list[str]:
        if not is_streamed:
            history.append(
                self.api.create(model=MODEL, messages=history, **more).choices[0].message
            )
            return [history[-1].content]
        with self.api.stream(model=MODEL, messages=history, **more) as stream:
            pieces = [event.delta for event in stream if event.type == "content.delta"]
            history.append(stream.get_final_completion().choices[0].message)
        return [piece for piece in pieces if piece]

    def results(self, history: list) -> list:
        calls = [(call.id, call.function) for call in history[-1].tool_calls]
        return [
            {
                "role": "tool",
                "tool_call_id": id,
                "content": run_tool(f.name, json.loads(f.arguments)),
            }
            for id, f in calls
        ]

    def structured(self) -> City:
        answer = self.api.parse(model=MODEL, messages=[user("go")], response_format=City)
        return answer.choices[0].message.parsed


class Responses:
    def __init__(self, url: str):
        self.api = openai.OpenAI(base_url=url).responses

    def ask(self, history: list, is_streamed: bool, **more) -> list[str]:
        if not is_streamed:
            response = self.api.parse(model=MODEL, input=history, **more)
            history += response.output
            return [response.output_text]
        with self.api.stream(model=MODEL, input=history, **more) as stream:
            pieces = [event.delta for event in stream if event.type == "response.output_text.delta"]
            history += stream.get_final_response().output
        return pieces

    def results(self, history: list) -> list:
        calls = [item for item in history[1:] if item.type == "function_call"]
        return [
            {
                "type": "function_call_output",
                "call_id": call.call_id,
                "output": run_tool(call.name, json.loads(call.arguments)),
            }
            for call in calls
        ]

    def structured(self) -> City:
        return self.api.parse(model=MODEL, input="go", text_format=City).output_parsed


class LangChain:
    def __init__(self, url: str, **options):
        from langchain_openai import ChatOpenAI

        self.llm = ChatOpenAI(model=MODEL, base_url=url, **options)

    def ask(self, history: list, is_streamed: bool, tools: list | None = None) -> list[str]:
        llm = self.llm.bind_tools(tools) if tools else self.llm
        chunks = list(llm.stream(history)) if is_streamed else [llm.invoke(history)]
        history.append(sum(chunks[1:], chunks[0]))
        return [str(chunk.text) for chunk in chunks if chunk.text]

    def results(self, history: list) -> list:
        return [
            {
                "role": "tool",
                "tool_call_id": call["id"],
                "content": run_tool(call["name"], call["args"]),
            }
            for call in history[-1].tool_calls
        ]

    def structured(self) -> City:
        return self.llm.with_structured_output(City).invoke("go")


def expect(seen: object, wanted: object) -> None:
    assert seen == wanted, f"{seen!r} is not {wanted!r}"


def streams(client) -> None:
    expect(client.ask([user("one")], True), ["Heard", " user(one)"])


def holds_three_turns(client) -> None:
    second = "Heard user(one) assistant(Heard user(one)) user(two)"
    for is_streamed in (False, True):
        history = []
        for text in ("one", "two", "three"):
            history.append(user(text))
            pieces = client.ask(history, is_streamed)
        expect("".join(pieces), f"{second} assistant({second}) user(three)")


def calls_tools(client) -> None:
    for is_streamed in (False, True):
        history = [user("go")]
        client.ask(history, is_streamed, tools=TOOLS)
        history += client.results(history)
        pieces = client.ask(history, is_streamed, tools=TOOLS)
        expect("".join(pieces), "time: noon, weather: rain in Oslo")


def gets_structured_output(client) -> None:
    expect(client.structured(), City(city="Oslo"))


def skips_keep_alives(client) -> None:
    expect("".join(client.ask([user("slowly")], True)), "Heard user(slowly)")


def reports_an_answer_that_breaks_off(client) -> None:
    try:
        client.ask([user("fail")], True)
    except openai.APIError as error:
        return expect(error.message, "It broke")
    raise AssertionError("the answer looked complete")


CHECKS = [
    streams,
    holds_three_turns,
    calls_tools,
    gets_structured_output,
    skips_keep_alives,
    reports_an_answer_that_breaks_off,
]

for router, url in (argument.split("=") for argument in sys.argv[2:]):
    clients = {"openai, chat": Chat(url), "openai, responses": Responses(url)}
    if sys.argv[1] == "langchain":
        clients["LangChain"] = LangChain(url)
        clients["LangChain, responses"] = LangChain(url, use_responses_api=True)
    for name, client in clients.items():
        for check in CHECKS:
            line = f"{router}: Python's {name} {check.__name__.replace('_', ' ')}"
            try:
                check(client)
                print("ok", line)
            except Exception:
                print("FAILED", line, "\n" + traceback.format_exc())
