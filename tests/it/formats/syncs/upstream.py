"""Serves `www` at port 8000. For the path /a/b, `faults/a_b` is run before each GET, and `faults/a_b.answer` replaces
the answer: a status, perhaps a location, and from the second line a page."""

import functools
import http.server
import pathlib
import subprocess
from typing import BinaryIO


class Files(http.server.SimpleHTTPRequestHandler):
    def send_head(self) -> BinaryIO | None:
        fault = "faults/" + self.path[1:].replace("/", "_")
        if self.command == "GET" and pathlib.Path(fault).is_file():
            subprocess.run(["sh", fault], check=False)
        answer = pathlib.Path(fault + ".answer")
        if not answer.exists():
            return super().send_head()
        head, _, page = answer.read_text().partition("\n")
        status, _, location = head.partition(" ")
        self.send_response(int(status))
        self.send_header("Content-Type", "application/json" if page.startswith("{") else "text/html")
        self.send_header("Location", location)
        self.end_headers()
        self.wfile.write(page.encode() if self.command == "GET" else b"")
        return None


http.server.ThreadingHTTPServer.request_queue_size = 64
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), functools.partial(Files, directory="www")).serve_forever()
