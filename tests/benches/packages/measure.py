"""Fills servers that run already, measures them in turns, and prints a table. A server is NAME,URL,PID[,PID].

Usage: measure.py install FORMAT DIRECTORY ROUNDS SERVER...
       measure.py publish FORMAT SMALL LARGE SAMPLES SERVER
       measure.py first DIRECTORY UPSTREAM_URL SERVER...
       measure.py outage DIRECTORY ROUNDS UPSTREAM_URL SERVER...
       measure.py versions SAMPLES SERVER
"""

import os
import re
import shutil
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from formats import FORMATS, Npm, NpmInstall

INSTALL_COLUMNS = ["elapsed, ms", "server's processor time, ms", "server's peak memory, MiB"]


def family(pids):
    children = subprocess.run(["pgrep", "-P", ",".join(pids)], stdout=subprocess.PIPE, text=True).stdout.split()
    return pids + (family(children) if children else [])


class Server:
    def __init__(self, argument):
        self.name, self.url, *self.pids = argument.split(",")

    def processor_seconds(self):
        # The clocks of clock_getcpuclockid(3). The ticks in /proc are too coarse.
        return sum(time.clock_gettime(~int(pid) << 3 | 2) for pid in family(self.pids))

    def settle(self):
        """Waits for what it still does in the background, for at most 30 s. Returns its processor time."""
        spent = self.processor_seconds()
        for _ in range(600):
            time.sleep(0.05)
            before, spent = spent, self.processor_seconds()
            if spent - before < 0.005:
                break
        return spent

    def reset_peak(self):
        for pid in family(self.pids):
            Path("/proc", pid, "clear_refs").write_text("5")

    def peak_mib(self):
        """Pages that its processes share count for each."""
        states = (Path("/proc", pid, "status").read_text() for pid in family(self.pids))
        return sum(int(re.search(r"VmHWM:\s*(\d+)", state)[1]) for state in states) / 1024


def send(url, path, body=None, content_type=None):
    method, headers = ("PUT", {"Content-Type": content_type}) if body else ("GET", {})
    request = urllib.request.Request(f"{url}/{path}", body, headers, method=method)
    try:
        with urllib.request.urlopen(request, timeout=120) as answer:
            return answer.read()
    except urllib.error.HTTPError as error:
        sys.exit(f"{method} {url}/{path}: {error.code} {error.read().decode()}")


def medians(samples):
    return [median(column) for column in zip(*samples, strict=True)]


def print_table(title, columns, samples):
    print(f"\n| {title} | {' | '.join(columns)} |\n{'|---' * (len(columns) + 1)}|")
    for name, rows in samples.items():
        cells = (f"{median(column):.1f} ({min(column):.1f} to {max(column):.1f})" for column in zip(*rows, strict=True))
        print(f"| {name} | {' | '.join(cells)} |")


def print_ratio(samples, name, base):
    pairs = zip(medians(samples[name]), medians(samples[base]), strict=True)
    print(f"| {name} / {base} | {' | '.join(f'{ours / theirs:.2f}' for ours, theirs in pairs)} |")


def install_once(client, real, server, count):
    project = Path("project")
    client.write_project(real, server.url, project)
    # A registry in the environment would override the project's.
    environment = {key: value for key, value in os.environ.items() if key.lower() != "npm_config_registry"}
    server.reset_peak()
    spent, began = server.settle(), time.perf_counter()
    subprocess.run(client.command, cwd=project, env=environment, check=True, stdout=subprocess.DEVNULL)
    sample = (time.perf_counter() - began) * 1000, (server.settle() - spent) * 1000, server.peak_mib()
    if client.installed(project) != count:
        sys.exit(f"{client.installed(project)} of {count} packages came from {server.name}")
    shutil.rmtree(project)
    return sample


def install(format_name, directory, rounds, *servers):
    client, real, servers = FORMATS[format_name], Path(directory), [Server(server) for server in servers]
    count = sum(file.suffix != ".json" for file in real.glob("files/*"))
    for server in servers:
        if server.name == "nginx":
            client.write_site(real, server.url)
        elif server.name == "hosted":
            for upload in client.uploads(real, server.url):
                send(server.url, *upload)
        install_once(client, real, server, count)  # warms the server
    samples = {server.name: [] for server in servers}
    for _ in range(int(rounds)):
        for server in servers:
            samples[server.name].append(install_once(client, real, server, count))
        servers.append(servers.pop(0))
    print_table(f"{format_name}, {count} packages", INSTALL_COLUMNS, samples)
    for base in filter(samples.get, ["nginx", "Verdaccio"]):
        for name in filter(samples.get, ["hosted", "proxy"]):
            print_ratio(samples, name, base)


def first(directory: str, upstream: str, *arguments: str) -> None:
    """One installation from each server, none of which has fetched anything."""
    client, real = NpmInstall(), Path(directory)
    count = len(list(real.glob("files/*")))
    client.write_site(real, upstream)
    samples = {server.name: [install_once(client, real, server, count)] for server in map(Server, arguments)}
    print_table(f"first npm install, {count} packages", INSTALL_COLUMNS, samples)
    print_ratio(samples, "group", "Verdaccio")


def outage(directory: str, rounds: str, upstream: str, *arguments: str) -> None:
    """The servers' indexes are always outdated. The upstream answers 503 while the file www/down exists."""
    client, real = NpmInstall(), Path(directory)
    servers = [Server(argument) for argument in arguments]
    count = len(list(real.glob("files/*")))
    client.write_site(real, upstream)
    for server in servers:
        install_once(client, real, server, count)
    samples: dict[str, list[tuple[float, ...]]] = {}
    for state in ("up", "down"):
        for server in servers * int(rounds):
            samples.setdefault(f"{server.name}, {state}", []).append(install_once(client, real, server, count))
        Path("www/down").touch()
    print_table(f"npm install, {count} packages, by the upstream's state", INSTALL_COLUMNS, samples)
    for base in ("proxy, up", "Verdaccio, down"):
        print_ratio(samples, "proxy, down", base)


def versions(count: str, argument: str) -> None:
    """Times the uploads from the 10th and from the 600th version of one package."""
    server = Server(argument)
    samples: dict[int, list[tuple[float, float]]] = {10: [], 600: []}
    for number in range(1, 600 + int(count)):
        upload = Npm().generated("sample", server.url, f"1.0.{number}")
        first = next((first for first in samples if first <= number < first + int(count)), None)
        spent, began = server.settle() if first else 0, time.perf_counter()
        send(server.url, *upload)
        if first:
            samples[first].append((1000 * (time.perf_counter() - began), 1000 * (server.settle() - spent)))
    print_table("npm, version number", ["upload, ms", "server's processor time, ms"], samples)
    print_ratio(samples, 600, 10)


def fill(client, url, count):
    """Returns the index of the last package."""
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: send(url, *client.generated(f"sample-{number}", url)), range(count)))
    return send(url, client.index(f"sample-{count - 1}"))


def publish(format_name, small, large, count, server):
    client, server = FORMATS[format_name], Server(server)
    urls = {size: f"{server.url}/of-{size}" for size in (small, large)}
    indexes = {fill(client, url, int(size) - 1) for size, url in urls.items()}
    samples = {size: [] for size in urls}
    for number in range(int(count)):
        for size, url in urls.items():
            name = f"timed-{size}-{number}"
            upload = client.generated(name, url)
            spent, began = server.settle(), time.perf_counter()
            send(url, *upload)
            acknowledged = time.perf_counter()
            index = send(url, client.index(name))
            seconds = acknowledged - began, time.perf_counter() - began, server.settle() - spent
            samples[size].append([1000 * figure for figure in seconds])
            if index in indexes:
                sys.exit(f"{url}/{client.index(name)} has not changed with {name}")
            indexes.add(index)
    columns = ["upload, ms", f"with GET {client.index('NAME')}, ms", "server's processor time for both, ms"]
    print_table(f"{format_name}, package number", columns, samples)
    print_ratio(samples, large, small)
    print(f"\nThe server's peak memory was {server.peak_mib():.0f} MiB.")


if __name__ == "__main__":
    parts: list[Callable[..., None]] = [install, first, outage, publish, versions]
    {part.__name__: part for part in parts}[sys.argv[1]](*sys.argv[2:])
