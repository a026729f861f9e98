"""Measures what many advisories cost a core. A server is NAME,URL,PID,PID: the core, and the plugin `advisories`.

Usage: guards.py PROGRAM ADVISORIES ROUNDS UPSTREAM_URL SERVER
"""

import hashlib
import json
import subprocess
import sys
import time
import zipfile
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from formats import Npm, write
from measure import Server, print_ratio, print_table
from scale import CONTENT, Samples

PACKAGES = 200
TIME = "2026-01-01T00:00:00Z"


def record(number: int) -> str:
    """Each package `named…` has five advisories, none of which affects its version 1.0.0."""
    name = f"named{number % PACKAGES}" if number < 5 * PACKAGES else f"malicious-package-{number}"
    ranges = [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": f"0.{number}.1"}]}]
    affected = [{"package": {"ecosystem": "npm", "name": name}, "ranges": ranges}]
    text = {"summary": f"Malicious code in {name}", "details": "text " * 200, "aliases": [f"GHSA-{number:014}"]}
    return json.dumps({"id": f"MAL-2026-{number}", "modified": TIME, "affected": affected, **text})


def write_upstream(count: int, url: str) -> None:
    write(Path("www/osv/npm/modified_id.csv"), "".join(f"{TIME},MAL-2026-{number}\n" for number in range(count)))
    with zipfile.ZipFile("www/osv/npm/all.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for number in range(count):
            archive.writestr(f"MAL-2026-{number}.json", record(number))
    write(Path("www/file.tgz"), CONTENT)
    dist = {"tarball": f"{url}/file.tgz", "shasum": hashlib.sha1(CONTENT).hexdigest()}
    for name in (f"{kind}{number}" for kind in ("other", "named") for number in range(PACKAGES)):
        versions = {"1.0.0": {"name": name, "version": "1.0.0", "dist": dist}}
        write(Path("www", name, "index.json"), json.dumps({"name": name, "versions": versions}))


def download(core: Server, kind: str, times: int) -> float:
    """The processor time for one of these packages, in microseconds."""
    url = urlsplit(core.url)
    connection = HTTPConnection(url.netloc, timeout=120)
    spent = core.settle()
    for number in list(range(PACKAGES)) * times:
        connection.request("GET", f"{url.path}/{Npm.tarball(f'{kind}{number}', '1.0.0')}")
        answer = connection.getresponse().read()
        if answer != CONTENT:
            sys.exit(f"{kind}{number}: {answer!r}")
    return float(core.settle() - spent) * 1e6 / (PACKAGES * times)


def main(program: str, count: str, rounds: str, upstream: str, argument: str) -> None:
    both = Server(argument)
    core, plugin = (Server(f",{both.url},{pid}") for pid in both.pids)

    def run(*arguments: str) -> list[float]:
        plugin.reset_peak()
        began = time.perf_counter()
        subprocess.run([program, *arguments], stdout=subprocess.DEVNULL, check=True)
        return [time.perf_counter() - began, plugin.peak_mib()]

    def measure() -> list[float]:
        time.sleep(1)  # the core has the stored versions judged
        for kind in ("other", "named"):
            download(core, kind, 1)
        return [download(core, kind, 25) for kind in ("other", "named")]

    write_upstream(int(count), upstream)
    measure()
    without = core.peak_mib()
    syncs: Samples = {"first": [run("advisories", "add", "osv", f"{upstream}/osv/")]}
    syncs["without news"] = [run("advisories", "sync")]
    write(Path(f"www/osv/npm/MAL-2026-{count}.json"), record(int(count)))
    write(Path("www/osv/npm/modified_id.csv"), f"{TIME},MAL-2026-{count}\n", "ab")
    syncs["with one record"] = [run("advisories", "sync")]
    samples: Samples = {"unguarded": [], "guarded": []}
    for name, flag in [("guarded", "--refuse=low"), ("unguarded", "--no-guard")] * int(rounds):
        run("repo", "set", "npm/proxy", flag)
        samples[name].append(measure())
    print_table("a sync", ["elapsed, s", "plugin's peak memory, MiB"], syncs)
    print_table("a stored file", ["that no advisory names, µs", "with five advisories, µs"], samples)
    print_ratio(samples, "guarded", "unguarded")
    print(f"\nThe core's peak memory was {without:.0f} MiB without advisories, and then {core.peak_mib():.0f} MiB.")


if __name__ == "__main__":
    main(*sys.argv[1:])
