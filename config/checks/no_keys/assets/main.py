"""Looks for private keys in the pushed package, and attaches a report to it."""

import hashlib
import json
import os
import re
import shutil
import tarfile
import tempfile
import time
import urllib.request
import zipfile
from collections.abc import Iterator
from typing import IO, Any

BASE = os.environ["GOSSAMER_REGISTRY"] + "/v2/" + os.environ["GOSSAMER_REPOSITORY"]
MANIFEST = "application/vnd.oci.image.manifest.v1+json"
REPORT = "application/vnd.gossamer.report.v1+json"
PACKAGE = "application/vnd.gossamer.pypi.file.v1"
KEY = re.compile(rb"-----BEGIN [A-Z ]{0,20}PRIVATE KEY")


def call(method: str, path: str, body: bytes | None = None, kind: str = "application/octet-stream") -> Any:
    headers = {"Accept": MANIFEST, "Content-Type": kind}
    request = urllib.request.Request(f"{BASE}/{path}", body, headers, method=method)
    # A download may be redirected to a bucket, which must not get the password.
    request.add_unredirected_header("Authorization", "Bearer " + os.environ["GOSSAMER_REGISTRY_PASSWORD"])
    return urllib.request.urlopen(request, timeout=60)


def describe(kind: str, content: bytes) -> dict[str, Any]:
    return {"mediaType": kind, "digest": "sha256:" + hashlib.sha256(content).hexdigest(), "size": len(content)}


def upload(kind: str, content: bytes) -> dict[str, Any]:
    blob = describe(kind, content)
    call("POST", "blobs/uploads/?digest=" + blob["digest"], content)
    return blob


def files(package: IO[bytes]) -> Iterator[tuple[str, IO[bytes]]]:
    if zipfile.is_zipfile(package):
        with zipfile.ZipFile(package) as wheel:
            yield from ((entry.filename, wheel.open(entry)) for entry in wheel.infolist())
        return
    package.seek(0)
    with tarfile.open(fileobj=package) as sources:
        for member in sources:
            if member.isfile() and (content := sources.extractfile(member)):
                yield member.name, content


def has_key(content: IO[bytes]) -> bool:
    window = b""
    while piece := content.read(1 << 20):
        window = window[-64:] + piece
        if KEY.search(window):
            return True
    return False


def main() -> None:
    manifest = call("GET", "manifests/" + os.environ["GOSSAMER_DIGEST"]).read()
    layer = json.loads(manifest)["layers"][0]
    if layer["mediaType"] != PACKAGE or layer["annotations"]["org.opencontainers.image.title"].endswith(".metadata"):
        print("skipped: an upstream's page or metadata")
        return
    with tempfile.TemporaryFile() as package:
        shutil.copyfileobj(call("GET", "blobs/" + layer["digest"]), package)
        keys = [name for name, content in files(package) if has_key(content)]
    verdict = "failed" if keys else "passed"
    report = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "artifactType": REPORT,
        "subject": describe(MANIFEST, manifest),
        "config": upload("application/vnd.oci.empty.v1+json", b"{}"),
        "layers": [upload(REPORT, json.dumps({"keys": keys}).encode())],
        "annotations": {
            "dev.gossamer.report.verdict": verdict,
            "org.opencontainers.image.created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        },
    }
    content = json.dumps(report).encode()
    call("PUT", "manifests/" + describe(MANIFEST, content)["digest"], content, MANIFEST)
    print(verdict, *keys)


if __name__ == "__main__":
    main()
