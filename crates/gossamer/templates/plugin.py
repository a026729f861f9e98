"""A plugin that stores files. Its sidecar joins the mesh, and gives it the registry."""

import json
import os
from functools import partial
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote, urlsplit


class Plugin(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        if "Content-Length" not in self.headers:
            return self.answer(411, b"the length is missing\n")
        repository, name = self.file()
        stored = self.registry("PUT", f"/files/{repository}?name={quote(name)}", int(self.headers["Content-Length"]))
        self.answer(stored.status, stored.read())

    def do_DELETE(self) -> None:
        repository, name = self.file()
        deleted = self.registry("DELETE", f"/files/{repository}?name={quote(name)}")
        self.answer(deleted.status, deleted.read())

    def do_POST(self) -> None:
        """An event. Unless the answer is 2xx, it comes again, and later ones of its repository wait."""
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["data"]
        layers = (event["manifest"] or {}).get("layers", []) if event["action"].endswith("-put") else []
        for layer in layers:
            blob = self.registry("GET", f"/v2/{event['repository']}/blobs/{layer['digest']}")
            if blob.status not in (200, 404):  # it may have been deleted since
                return self.answer(503, blob.read())
            size = sum(map(len, iter(partial(blob.read, 1 << 16), b"")))
            print(f"event {event['sequence']}: {layer['digest']} has {size} bytes", flush=True)
        self.answer(204, b"")

    def file(self) -> tuple[str, str]:
        repository, name = unquote(urlsplit(self.path).path)[1:].rsplit("/", 1)
        return f"{repository}/files", name

    def registry(self, method: str, path: str, length: int = 0) -> HTTPResponse:
        """Asks the registry with the caller's rights, and passes on `length` bytes of the request."""
        url = urlsplit(self.headers["Gossamer-Registry"])
        body = (self.rfile.read(min(1 << 16, length - sent)) for sent in range(0, length, 1 << 16))
        connection = HTTPConnection(url.netloc, timeout=300)
        connection.request(method, url.path + path, body, {"Content-Length": str(length)})
        return connection.getresponse()

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer.request_queue_size = 512
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Plugin).serve_forever()
