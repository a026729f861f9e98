"""The manual's format with all other functions. The name of a package says how it is to misbehave."""

import os
import time
from urllib.request import urlopen

import notes


def needs(**need):
    return 424, {"needs": need}


def route(request):
    package, _, name = request["path"].partition("/")
    if request["method"] in ("POST", "DELETE"):
        return 200, "relay" if package == "audit" else "write"
    if package == "direct":
        return 200, {"file": notes.note(package, name.removesuffix(".json")) | {"source": {"path": {}}}}
    if package == "listed":
        return 200, {"file": {"name": request["path"], "package": package, "source": "listing"}}
    return notes.route(request)


def inspect(request, body):
    package = request["path"].split("/")[0]
    if request["method"] == "DELETE":
        return 200, {"package": package, "edit": request["path"]}
    if package == "hang":
        time.sleep(60)
    if package == "crash":
        os._exit(1)
    answers = {
        "empty": (200, []),
        "misspelt": (200, {"flies": []}),
        "url": (200, {"reply": {"content": body["url"]}}),
        "zip": (200, {"reply": {"content": str(body["members"])}}),
    }
    return answers.get(package) or notes.inspect(request, body)


def check(new, present):
    return {"refused": (404, {"reason": "no such parent"}), "bare": (404, None)}.get(new[0]["package"], (200, None))


def check_options(options):
    return 400, {"reason": f"{options['colour']} is no colour"}


def sort(versions):
    return 200, sorted((version for version in versions if version != "13"), reverse=True)


def edit(edit, files):
    return 200, {"delete": [file["name"] for file in files if file["name"] == edit]}


def upstream_file(file, upstream):
    return 200, file | {"url": f"pool/{file['version']}"}


def upstream_time(file, upstream):
    url = f"pool/{file['version']}"
    if url not in upstream["fetched"]:
        return needs(fetch={"url": url, "head": True})
    return 200, upstream["fetched"][url]["last_modified"]


def verify(file, body):
    content = urlopen(body["url"]).read()
    if content.startswith(b"forged"):
        return 400, {"reason": "this is forged"}
    listing = {"key": "all", "files": [{"name": "listed/one", "url": "pool/other"}]}
    return 200, listing if content == b"listing\n" else None


def relay(request, content, upstream):
    if upstream["public"] is None:
        return needs(public=content.split())
    return 200, {"content": " ".join(upstream["public"])}


for function in (route, inspect, check, check_options, sort, edit, upstream_file, upstream_time, verify, relay):
    notes.FUNCTIONS[f"/{function.__name__}"] = function
notes.server.serve_forever()
