"""Makes a project that depends on exactly COUNT real packages, and fetches them with the ordinary client.

Usage: fetch.py npm|cargo COUNT DIRECTORY. A directory that exists is left as it is.
"""

import json
import os
import shutil
import subprocess
import sys
import tomllib
import urllib.request
from pathlib import Path

# Those without dependencies come last, to make up the number. None of npm's depends on the platform.
NPM = """express@4 eslint@9 axios@1 yargs@17 react-dom@18 rxjs@7 postcss@8 lodash@4 commander@12 semver@7 uuid@9 dayjs@1
zod@3 dotenv@16 minimist@1 ws@8 yaml@2 classnames@2 immer@10 redux@5 eventemitter3@5 marked@12 async@3""".split()
CARGO = """reqwest@0.12 axum@0.8 clap@4 regex@1 chrono@0.4 tracing-subscriber@0.3 rayon@1 rand@0.9 sha2@0.10 toml@0.9
flate2@1 thiserror@2 itertools@0.14 anyhow@1 hex@0.4 semver@1 glob@0.3 byteorder@1 humantime@2 arrayvec@0.7 heck@0.5
scopeguard@1 indoc@2 fixedbitset@0.5 unicode-width@0.2""".split()


def run(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def grow(count, names, files, add):
    """Adds each name that does not lead beyond the count. Returns what `add` has found in the lock file."""
    for name in names:
        before = {file: file.read_bytes() for file in map(Path, files)}
        locked = add(name)
        if len(locked) == count:
            return locked
        if len(locked) > count:
            for file, content in before.items():
                file.write_bytes(content)
    sys.exit(f"the names in fetch.py do not add up to {count} packages")


def npm(count):
    def add(*names):
        run("npm", "install", "--loglevel=error", "--package-lock-only", "--prefer-offline", *names)
        locked = json.loads(Path("package-lock.json").read_bytes())["packages"]
        return {f"{path.split('node_modules/')[-1]}@{entry['version']}" for path, entry in locked.items() if path}

    Path("package.json").write_text('{"name": "bench", "private": true}')
    add()
    locked = grow(count, NPM, ["package.json", "package-lock.json"], add)
    run("npm", "pack", "--loglevel=error", "--prefer-offline", "--pack-destination=files", *locked)
    save_packuments({name.rpartition("@")[0] for name in locked})


def save_packuments(names: set[str]) -> None:
    registry = run("npm", "config", "get", "registry").decode().strip().rstrip("/")
    Path("packuments").mkdir()
    for name in (name.replace("/", "%2f") for name in names):
        with urllib.request.urlopen(f"{registry}/{name}", timeout=120) as answer:
            Path("packuments", name).write_bytes(answer.read())


def cargo(count):
    def add(name):
        run("cargo", "add", "--quiet", name)
        run("cargo", "generate-lockfile", "--quiet")
        return [entry for entry in tomllib.loads(Path("Cargo.lock").read_text())["package"] if "checksum" in entry]

    Path("Cargo.toml").write_text('[package]\nname = "bench"\nedition = "2021"\n[lib]\npath = "lib.rs"\n[workspace]\n')
    locked = grow(count, CARGO, ["Cargo.toml"], add)
    run("cargo", "fetch", "--quiet", "--locked")
    registry = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"), "registry")
    indexes = [path for path in registry.glob("index/*/.cache/**/*") if path.is_file()]
    for entry in locked:
        stem = f"{entry['name']}-{entry['version']}"
        shutil.copy(next(registry.glob(f"cache/*/{stem}.crate")), "files")
        # cargo's cache has the lines of the index between zero bytes.
        cached = b"\0".join(path.read_bytes() for path in indexes if path.name == entry["name"].lower())
        line = next(part for part in cached.split(b"\0") if entry["checksum"].encode() in part)
        Path("files", f"{stem}.json").write_bytes(line)


def main(client, count, directory):
    directory = Path(directory).absolute()
    if directory.exists():
        return
    print(f"Fetching {count} packages with {client} into {directory}", file=sys.stderr)
    partial = directory.with_suffix(".partial")
    shutil.rmtree(partial, ignore_errors=True)
    (partial / "files").mkdir(parents=True)
    os.chdir(partial)
    {"npm": npm, "cargo": cargo}[client](int(count))
    partial.rename(directory)


if __name__ == "__main__":
    main(*sys.argv[1:])
