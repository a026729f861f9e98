"""Serves `www` at port 8000. For the path /a/b, `faults/a_b` is run before each GET, and `faults/a_b.answer` has a
status that replaces the answer."""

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
        self.send_error(int(answer.read_text()))
        return None


http.server.ThreadingHTTPServer.request_queue_size = 64
http.server.ThreadingHTTPServer(("127.0.0.1", 8000), functools.partial(Files, directory="www")).serve_forever()
