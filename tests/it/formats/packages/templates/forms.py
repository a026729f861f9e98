"""The manual's example, which also takes gems in forms, redirects, and inspects its files again."""

import json
from typing import Any

import notes

Json = dict[str, Any]
Answer = tuple[int, object]


def route(request: Json) -> Answer:
    if request["path"] == "echo":
        return 200, {"reply": {"content": json.dumps(request), "headers": request["query"]}}
    if request["path"] == "facts":
        return 200, {"index": {}}
    return notes.route(request)


def inspect(request: Json, body: Json) -> Answer:
    file = notes.note(*request["path"].removesuffix(".json").split("/"))
    if "parts" in body:
        file["content"] = {"range": body["parts"][-1]["range"]}
    return 200, {"files": [file], "reply": {"content": json.dumps(body)}}


def reinspect(file: Json, body: Json) -> Answer:
    if file["package"] == "odd":
        return 400, {"reason": "it is odd"}
    return 200, file | {"facts": body["members"]["metadata.gz"]["yaml"]["summary"]}


def render(index: Json) -> Answer:
    return 200, [{"content": " ".join(str(file["facts"]) for file in index["files"])}]


notes.FUNCTIONS |= {f"/{function.__name__}": function for function in (route, inspect, reinspect, render)}
notes.server.serve_forever()
