"""What differs between the formats. An upload is a path below the repository, a body and its type."""

import base64
import hashlib
import io
import json
import re
import shutil
import tarfile
from pathlib import Path


def write(path, content, mode="wb"):
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open(mode) as file:
        file.write(content.encode() if isinstance(content, str) else content)


def tar(name, text):
    packed, member = io.BytesIO(), tarfile.TarInfo(name)
    member.size = len(text)
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.addfile(member, io.BytesIO(text.encode()))
    return packed.getvalue()


class Npm:
    command = ["npm", "ci", "--cache=cache", "--loglevel=error"]

    @staticmethod
    def tarball(name, version):
        return f"{name}/-/{name.split('/')[-1]}-{version}.tgz"

    def packument(self, content, url):
        with tarfile.open(fileobj=io.BytesIO(content)) as archive:
            member = next(member for member in archive if re.fullmatch(r"[^/]+/package\.json", member.name))
            manifest = json.load(archive.extractfile(member))
        name, version = manifest["name"], manifest["version"]
        manifest["dist"] = {
            "tarball": f"{url}/{self.tarball(name, version)}",
            "shasum": hashlib.sha1(content).hexdigest(),
            "integrity": "sha512-" + base64.b64encode(hashlib.sha512(content).digest()).decode(),
        }
        return name, version, {"name": name, "dist-tags": {"latest": version}, "versions": {version: manifest}}

    def upload(self, content, url):
        name, version, packument = self.packument(content, url)
        attachment = {"data": base64.b64encode(content).decode(), "length": len(content)}
        packument |= {"_id": name, "_attachments": {f"{name}-{version}.tgz": attachment}}
        return name.replace("/", "%2f"), json.dumps(packument).encode(), "application/json"

    def uploads(self, real, url):
        return [self.upload(file.read_bytes(), url) for file in sorted(real.glob("files/*.tgz"))]

    def write_site(self, real, url):
        for content in map(Path.read_bytes, real.glob("files/*.tgz")):
            name, version, _ = self.packument(content, url)
            write(Path("www", self.tarball(name, version)), content)
        for file in real.glob("packuments/*"):
            packument = json.loads(file.read_bytes())
            for version, manifest in packument["versions"].items():
                manifest["dist"]["tarball"] = f"{url}/{self.tarball(packument['name'], version)}"
            write(Path("www", packument["name"], "index.json"), json.dumps(packument, separators=(",", ":")))

    def write_project(self, real, url, project):
        lock = json.loads((real / "package-lock.json").read_bytes())
        for path, entry in lock["packages"].items():
            if path:
                entry["resolved"] = f"{url}/{self.tarball(path.split('node_modules/')[-1], entry['version'])}"
        write(project / "package-lock.json", json.dumps(lock))
        write(project / ".npmrc", f"registry={url}/\n")
        shutil.copy(real / "package.json", project)

    def installed(self, project):
        return len(list(project.glob("cache/_cacache/content-v2/*/*/*/*")))

    def generated(self, name, url, version="1.0.0"):
        return self.upload(tar("package/package.json", json.dumps({"name": name, "version": version})), url)

    def index(self, name):
        return name


class NpmInstall(Npm):
    """Without a lock file, so that npm reads every packument."""

    command = ["npm", "install", "--cache=cache", "--loglevel=error"]

    def write_project(self, real: Path, url: str, project: Path) -> None:
        super().write_project(real, url, project)
        (project / "package-lock.json").unlink()

    def installed(self, project: Path) -> int:
        locked = json.loads((project / "package-lock.json").read_bytes())["packages"]
        return len({entry["integrity"] for path, entry in locked.items() if path})


class Cargo:
    command = ["env", "CARGO_HOME=cache", "cargo", "fetch", "--locked", "--quiet"]

    @staticmethod
    def crates(real):
        for file in sorted(real.glob("files/*.crate")):
            yield json.loads(file.with_suffix(".json").read_bytes()), file.read_bytes()

    def uploads(self, real, _url):
        for line, content in self.crates(real):
            line["features"] |= line.pop("features2", {})
            for entry in line["deps"]:
                entry["version_req"] = entry.pop("req")
                if package := entry.pop("package", None):
                    entry["name"], entry["explicit_name_in_toml"] = package, entry["name"]
            body = b"".join(len(part).to_bytes(4, "little") + part for part in (json.dumps(line).encode(), content))
            yield "api/v1/crates/new", body, "application/octet-stream"

    def write_site(self, real, url):
        write(Path("www/index/config.json"), json.dumps({"dl": f"{url}/crates"}))
        for line, content in self.crates(real):
            name = line["name"].lower()
            prefix = {1: "1", 2: "2", 3: f"3/{name[0]}"}.get(len(name), f"{name[:2]}/{name[2:4]}")
            write(Path("www/index", prefix, name), json.dumps(line) + "\n", "ab")
            write(Path("www/crates", line["name"], line["vers"], "download"), content)

    def write_project(self, real, url, project):
        config = f'source.crates-io.replace-with = "bench"\nregistries.bench.index = "sparse+{url}/index/"\n'
        write(project / ".cargo/config.toml", config)
        for name in ("Cargo.toml", "Cargo.lock"):
            shutil.copy(real / name, project)

    def installed(self, project):
        return len(list(project.glob("cache/registry/cache/*/*.crate")))


class Apt:
    def generated(self, name, _url):
        control = (
            f"Package: {name}\nVersion: 1.0\nArchitecture: amd64\nMaintainer: Bench <bench@example.org>\n"
            f"Depends: libc6 (>= 2.36)\nDescription: the sample {name}\n It has one file.\n"
        )
        members = {
            "debian-binary": b"2.0\n",
            "control.tar.gz": tar("./control", control),
            "data.tar.gz": tar(f"./opt/{name}", name),
        }
        body = b"!<arch>\n"
        for member, content in members.items():
            body += f"{member:16}{0:<12}{0:<6}{0:<6}{100644:<8}{len(content):<10}`\n".encode()
            body += content + b"\n" * (len(content) % 2)
        return "upload", body, "application/octet-stream"

    def index(self, _name):
        return "dists/stable/InRelease"


FORMATS = {"npm": Npm(), "npm-install": NpmInstall(), "cargo": Cargo(), "apt": Apt()}
