"""A Helm chart repository. The sidecar calls these functions, and does all the rest."""

import json
import os
import re
import socket
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]

NAME = r"[A-Za-z0-9][A-Za-z0-9._-]*"
PART = "(0|[1-9][0-9]*|[0-9]*[A-Za-z-][0-9A-Za-z-]*)"
VERSION = rf"v?[0-9]+(\.[0-9]+){{0,2}}(?P<pre>-{PART}(\.{PART})*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?"

# What the index has of Chart.yaml. One value of another type would make helm reject the whole index.
TEXTS = ["apiVersion", "name", "version", "appVersion", "kubeVersion", "description", "type", "home", "icon"]
TYPES: dict[str, type] = {**dict.fromkeys(TEXTS, str), "keywords": list, "sources": list, "deprecated": bool}


class Refusal(Exception):
    """A status and a reason for the client."""


def route(request: Json) -> object:
    """What a request is about."""
    method, path = request["method"], request["path"]
    if method == "GET" and path == "index.yaml":
        return {"index": {}}
    if method == "GET" and path.endswith(".tgz"):
        return {"file": {"name": path, "content_type": "application/gzip"}}
    if (method == "PUT" and path.endswith(".tgz")) or (method == "POST" and path == "api/charts"):
        return "write"
    raise Refusal(404, "a chart repository has index.yaml and NAME-VERSION.tgz")


def inspect(request: Json, body: Json) -> object:
    """The files of an upload. The sidecar has validated the archive, and unpacked what plugin.json names."""
    found = [member["yaml"] for member in body["members"].values()]
    if len(found) != 1 or not isinstance(found[0], dict):
        raise Refusal(400, "a chart has one directory with a Chart.yaml")
    chart = {key: value for key, value in found[0].items() if key in TYPES and value is not None}
    for key, value in chart.items():
        items = value if isinstance(value, list) else []
        if not isinstance(value, TYPES[key]) or not all(isinstance(item, str) for item in items):
            raise Refusal(400, f"Chart.yaml has a value of the wrong type: {key}")
    version = re.fullmatch(VERSION, chart.get("version", ""))
    has_type = chart.get("type", "") in ("", "application", "library")
    if not version or not has_type or not re.fullmatch(NAME, chart.get("name", "")):
        raise Refusal(400, "Chart.yaml needs a valid name and type, and a semantic version")
    name = f"{chart['name']}-{chart['version']}.tgz"
    if request["method"] == "PUT" and request["path"] != name:
        raise Refusal(400, f"by its Chart.yaml, this file is {name}")
    file = {
        "name": name,
        "package": chart["name"],
        "version": chart["version"],
        "group": "pre-release" if version["pre"] else "",  # retention counts each group separately
        "description": chart.get("description", ""),
        "facts": chart,
    }
    return {"files": [file]}


def render(index: Json) -> object:
    """index.yaml, with the highest versions first. JSON is YAML, too."""
    entries: dict[str, list[Json]] = {}
    for file in reversed(index["files"]):
        stored = {"urls": [file["name"]], "digest": file["checksums"]["sha256"], "created": file["published"]}
        entries.setdefault(file["package"], []).append(file["facts"] | stored)
    content = json.dumps({"apiVersion": "v1", "entries": entries}, ensure_ascii=False)
    return [{"content": content, "content_type": "application/yaml"}]


FUNCTIONS: dict[str, Callable[..., object]] = {"/route": route, "/inspect": inspect, "/render": render}


class Calls(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = "SOCKET" not in os.environ

    def do_POST(self) -> None:
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        function = FUNCTIONS.get(self.path)
        try:
            status, result = (200, function(**arguments)) if function else (501, None)  # 501 asks for the default
        except Refusal as refusal:
            status, result = refusal.args[0], {"reason": refusal.args[1]}
        content = json.dumps(result).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)


class Server(ThreadingHTTPServer):
    """Listens at the Unix socket in SOCKET, or else at PORT."""

    address_family = socket.AF_UNIX if "SOCKET" in os.environ else socket.AF_INET
    request_queue_size = 512

    def server_bind(self) -> None:
        self.socket.bind(os.environ.get("SOCKET") or self.server_address)

    def get_request(self) -> tuple[socket.socket, tuple[str, int]]:
        return self.socket.accept()[0], ("sidecar", 0)


Server(("127.0.0.1", int(os.environ.get("PORT", 0))), Calls).serve_forever()
