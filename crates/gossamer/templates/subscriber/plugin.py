"""A plugin that prints the events it subscribes to. Its sidecar joins the mesh, and posts each event to it."""

import json
import os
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


ThreadingHTTPServer.request_queue_size = 512
ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Subscriber).serve_forever()
