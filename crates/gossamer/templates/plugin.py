"""A plugin that stores files. Its sidecar joins the mesh, and gives it the registry."""

import json
import os
import socket
from collections.abc import Iterator
from functools import partial
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote, urlsplit


class Plugin(BaseHTTPRequestHandler):
    def do_PUT(self) -> None:
        repository, name = self.file()
        stored = self.registry("PUT", f"/files/{repository}?name={quote(name)}", self.body())
        self.answer(stored.status, stored.read())

    def do_DELETE(self) -> None:
        repository, name = self.file()
        deleted = self.registry("DELETE", f"/files/{repository}?name={quote(name)}")
        self.answer(deleted.status, deleted.read())

    def do_POST(self) -> None:
        """An event. Unless the answer is 2xx, it comes again, and later ones of its repository wait."""
        event = json.loads(b"".join(self.body()))["data"]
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

    def body(self) -> Iterator[bytes]:
        """The pieces of the request. Raises an error if it breaks off, so that no part of a file is stored."""
        is_chunked = "Transfer-Encoding" in self.headers
        sizes = iter(lambda: int(self.rfile.readline(), 16), 0)
        for left in sizes if is_chunked else [int(self.headers.get("Content-Length", 0))]:
            while left:
                if not (piece := self.rfile.read(min(left, 1 << 16))):
                    raise EOFError
                left -= len(piece)
                yield piece
            self.rfile.read(2 if is_chunked else 0)
        while is_chunked and self.rfile.readline().strip():
            pass  # trailers

    def registry(self, method: str, path: str, body: "Iterator[bytes] | None" = None) -> HTTPResponse:
        """Asks the registry with the caller's rights."""
        url = urlsplit(self.headers["Gossamer-Registry"])
        connection = HTTPConnection(url.netloc, timeout=300)
        connection.request(method, url.path + path, body)
        return connection.getresponse()

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingHTTPServer):
    """Listens at the Unix socket in SOCKET, or else at PORT."""

    address_family = socket.AF_UNIX if "SOCKET" in os.environ else socket.AF_INET
    request_queue_size = 512

    def server_bind(self) -> None:
        self.socket.bind(os.environ.get("SOCKET") or self.server_address)

    def get_request(self) -> tuple[socket.socket, tuple[str, int]]:
        return self.socket.accept()[0], ("sidecar", 0)


Server(("127.0.0.1", int(os.environ.get("PORT", 0))), Plugin).serve_forever()
