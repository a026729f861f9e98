"""Measures how costs grow with an upstream, a group and an import. A server is NAME,URL,PID[,PID], its plugin last.

Usage: scale.py large FORMAT UPSTREAM_URL SERVER
       scale.py group ROUNDS UPSTREAM_URL SERVER
       scale.py importing PROGRAM SOURCE_URL SMALL LARGE
"""

import gzip
import hashlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from formats import Npm, write
from measure import Server, print_ratio, print_table, send

Samples = dict[str, list[list[float]]]

CONTENT = b"content"
SHA256 = hashlib.sha256(CONTENT).hexdigest()


def cost(server: Server, path: str, count: int, method: str = "GET") -> float:
    """The processor time of one request on an open connection, in microseconds."""
    url = urlsplit(f"{server.url}/{path}")
    connection = HTTPConnection(url.netloc, timeout=120)
    spent = server.settle()
    for _ in range(count):
        connection.request(method, url.path, headers={"Accept-Encoding": "gzip"})
        answer = connection.getresponse()
        body = answer.read()
        if answer.status != 200:
            sys.exit(f"{method} {url.path}: {answer.status} {body!r}")
    return float(server.settle() - spent) * 1e6 / count


def write_npm(root: Path, url: str, scale: int) -> list[str]:
    """Twelve packuments of `scale` times 2 MB. Like the next two, returns the paths of the indexes and of a file."""
    needs = {f"@sample/dependency-{number}": "^1.2.3" for number in range(120)}
    dist = {"tarball": f"{url}/file.tgz", "shasum": hashlib.sha1(CONTENT).hexdigest()}
    names = [f"p{number}" for number in range(12)]
    numbers = [f"1.0.{patch}" for patch in range(450 * scale)]
    for name in names:
        versions = {one: {"name": name, "version": one, "dependencies": needs, "dist": dist} for one in numbers}
        write(root / name / "index.json", json.dumps({"name": name, "versions": versions}))
    write(root / "file.tgz", CONTENT)
    return [*names, Npm.tarball("p0", "1.0.0")]


def write_pypi(root: Path, url: str, scale: int) -> list[str]:
    """One page of `scale` times 13 000 files."""
    names = [f"p-1.{number}.tar.gz" for number in range(13_000 * scale)]
    write(root / "p/index.json", "".join(f'<a href="{url}/{name}#sha256={SHA256}">{name}</a>\n' for name in names))
    write(root / names[0], CONTENT)
    return ["simple/p/", f"simple/p/{names[0]}"]


def write_apt(root: Path, _url: str, scale: int) -> list[str]:
    """Sixteen indexes of `scale` times 6 000 packages."""
    release = "Suite: stable\nCodename: stable\nSHA256:\n"
    paths = []
    for architecture in (f"a{number}" for number in range(16)):
        stanzas = (
            f"Package: p{number}\nVersion: 1\nArchitecture: {architecture}\nDescription: {'text ' * 100}\n"
            f"Filename: pool/p{number}_1_{architecture}.deb\nSize: {len(CONTENT)}\nSHA256: {SHA256}\n\n"
            for number in range(6000 * scale)
        )
        name = f"main/binary-{architecture}/Packages.gz"
        packed = gzip.compress("".join(stanzas).encode(), 1)
        write(root / "dists/stable" / name, packed)
        release += f" {hashlib.sha256(packed).hexdigest()} {len(packed)} {name}\n"
        paths.append(f"dists/stable/{name}")
    write(root / "dists/stable/Release", release)
    write(root / "pool/p0_1_a9.deb", CONTENT)
    return ["dists/stable/Release", *paths, "pool/p0_1_a9.deb"]


def large(format_name: str, upstream: str, argument: str) -> None:
    """The repositories `x1` and `x10` are proxies of those directories of the upstream."""
    server = Server(argument)
    write_site = {"npm": write_npm, "pypi": write_pypi, "apt": write_apt}[format_name]
    samples: Samples = {}
    for scale in (1, 10):
        name = f"x{scale}"
        *indexes, file = (f"{name}/{path}" for path in write_site(Path("www", name), f"{upstream}/{name}", scale))
        with ThreadPoolExecutor(len(indexes)) as pool:
            list(pool.map(lambda path: len(send(server.url, path)), indexes))
        send(server.url, file)
        samples[name] = [[cost(server, indexes[-1], 100, "HEAD"), cost(server, file, 100)] for _ in range(5)]
    print_table(f"{format_name}, by the upstream's size", ["HEAD of an index, µs", "stored file, µs"], samples)
    print_ratio(samples, "x10", "x1")
    print(f"\nThe plugin's peak memory was {Server(f',,{server.pids[-1]}').peak_mib():.0f} MiB.")


def group(rounds: str, upstream: str, argument: str) -> None:
    """The group `all` includes `m1` to `m9`, and `proxy`."""
    server = Server(argument)
    for number in range(1, 10):
        url = f"{server.url}/m{number}"
        send(url, *Npm().generated(f"own{number}", url))
    write_npm(Path("www"), upstream, 1)
    for member, package in (("m9", "own9"), ("proxy", "p0")):
        paths = [Npm.tarball(package, "1.0.0"), package]
        samples: Samples = {member: [], "all": []}
        for name in list(samples) * (int(rounds) + 1):
            samples[name].append([cost(server, f"{name}/{path}", 300) for path in paths])
        samples = {name: rows[1:] for name, rows in samples.items()}  # the first round warms the server
        print_table("npm, by repository", ["stored file, µs", "unchanged index, µs"], samples)
        print_ratio(samples, "all", member)


def importing(program: str, source: str, *counts: str) -> None:
    """The source is a mock of Nexus that serves `old`."""
    write(Path("login"), "admin:secret")
    samples: Samples = {}
    for count in counts:
        name = f"of-{count}"
        write(Path("old/repositories.json"), json.dumps([{"name": name, "format": "maven2", "type": "hosted"}]))
        for artifact, version in (divmod(number, 20) for number in range(int(count))):
            path = Path("old", name, f"g/a{artifact}/{version}/a{artifact}-{version}.txt")
            write(path, str(path))
        began = time.perf_counter()
        command = [program, "import", source, "--from", "nexus", "--credentials-file", "login"]
        _, status, usage = os.wait4(subprocess.Popen(command, stdout=subprocess.DEVNULL).pid, 0)
        if status != 0:
            sys.exit(f"the import of {count} files has failed")
        samples[count] = [[time.perf_counter() - began, usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024]]
    print_table("import, by files", ["elapsed, s", "command's processor time, s", "its peak memory, MiB"], samples)
    print_ratio(samples, counts[-1], counts[0])


if __name__ == "__main__":
    parts: list[Callable[..., None]] = [large, group, importing]
    {part.__name__: part for part in parts}[sys.argv[1]](*sys.argv[2:])
