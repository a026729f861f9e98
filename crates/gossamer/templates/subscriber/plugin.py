"""A plugin that prints the events it subscribes to. Its sidecar joins the mesh, and posts each event to it."""

import json
import os
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


def handle(event: dict[str, Any]) -> None:
    """Called in order for each repository, and perhaps twice for one event."""
    user = event["user"] or "a plugin"
    name = event["file"] or event["tag"] or event["digest"] or "everything"
    print(f"{event['action']} in {event['repository_name']} by {user}: {name} ({event['kind']})", flush=True)


class Subscriber(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """Unless the answer is 2xx, the event comes again, and later ones of its repository wait."""
        body = self.rfile.read(int(self.headers["Content-Length"]))
        handle(json.loads(body)["data"])
        self.send_response(204)
        self.end_headers()


class Server(ThreadingHTTPServer):
    """Listens at the Unix socket in SOCKET, or else at PORT."""

    address_family = socket.AF_UNIX if "SOCKET" in os.environ else socket.AF_INET
    request_queue_size = 512

    def server_bind(self) -> None:
        self.socket.bind(os.environ.get("SOCKET") or self.server_address)

    def get_request(self) -> tuple[socket.socket, tuple[str, int]]:
        return self.socket.accept()[0], ("sidecar", 0)


Server(("127.0.0.1", int(os.environ.get("PORT", 0))), Subscriber).serve_forever()
