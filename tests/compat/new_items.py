"""Fails if a crate that is not for outside use has a public item that the last release lacks.

Whatever a release makes public is promised for ever. In these crates a new item must be private or `#[doc(hidden)]`.
Implementations of traits are not compared, because a derived one cannot be hidden.

Usage: new_items.py RELEASED CURRENT [CRATE...], two directories that reexports.py has written. By default it checks
every crate.
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any

# As in docs/design/architecture.md.
FOR_OUTSIDE_USE = {
    "gossamer_cluster",
    "gossamer_disk",
    "gossamer_drivers",
    "gossamer_events",
    "gossamer_failure",
    "gossamer_format",
    "gossamer_goplugin",
    "gossamer_identity",
    "gossamer_node",
    "gossamer_oci",
    "gossamer_sdk",
    "gossamer_tls",
    "gossamer_wire",
}

# The names of the harness and its helpers begin so. They are no part of a release.
TEST_CRATES = "gossamer_test"

# Released as modules of gossamer_server_gateway, which re-exports all of it. Its items are compared there.
MOVED = {"gossamer_server_admission"}

HIDDEN = {"other": "#[doc(hidden)]"}


class Crate:
    """The rustdoc JSON of one crate."""

    def __init__(self, file: Path) -> None:
        crate = json.loads(file.read_bytes())
        self.index: dict[str, Json] = crate["index"]
        self.root: Json = self.index[str(crate["root"])]

    def public_paths(self) -> set[str]:
        return set(self.paths_below(self.root, self.root["name"], ()))

    def paths_below(self, parent: Json, path: str, ancestors: tuple[int, ...]) -> Iterator[str]:
        # A module can re-export one that contains it.
        if parent["id"] in ancestors:
            return
        ancestors = (*ancestors, parent["id"])
        for member in self.members(parent):
            use = member["inner"].get("use")
            name = use["name"] if use else member["name"]
            # None if another project defines it.
            item = self.index.get(str(use["id"])) if use else member
            if item is not None and HIDDEN in item["attrs"]:
                continue
            if use and use["is_glob"] and item is not None:
                yield from self.paths_below(item, path, ancestors)
                continue
            yield f"{path}::{name}"
            if item is not None:
                yield from self.paths_below(item, f"{path}::{name}", ancestors)

    def members(self, parent: Json) -> list[Json]:
        """The items that are public and not hidden in a module, a type, a variant or a trait."""
        [(kind, inner)] = parent["inner"].items()
        if kind == "module":
            return self.public(inner["items"])
        if kind == "struct":
            return self.public(fields(inner["kind"])) + self.inherent(inner["impls"])
        if kind == "enum":
            return self.shown(inner["variants"]) + self.inherent(inner["impls"])
        if kind == "variant":
            return self.shown(fields(inner["kind"]))
        if kind == "trait":
            return self.shown(inner["items"])
        return []

    def inherent(self, impls: list[int]) -> list[Json]:
        blocks = [item["inner"]["impl"] for item in self.shown(impls)]
        return [item for block in blocks if block["trait"] is None for item in self.public(block["items"])]

    def public(self, ids: list[int]) -> list[Json]:
        return [item for item in self.shown(ids) if item["visibility"] == "public"]

    def shown(self, ids: list[int]) -> list[Json]:
        items = [self.index.get(str(number)) for number in ids]
        return [item for item in items if item is not None and HIDDEN not in item["attrs"]]


def fields(kind: Json) -> list[int]:
    """The fields of a struct or of a variant. One without fields has only a word as its kind."""
    if isinstance(kind, str):
        return []
    [(name, inner)] = kind.items()
    ids: list[int] = inner if name == "tuple" else inner["fields"]
    return ids


def new_paths(released: Path, current: Path) -> list[str]:
    """What is public in the second file and not in the first, without the members of what is new as a whole."""
    before = Crate(released).public_paths() if released.exists() else set()
    new = Crate(current).public_paths() - before
    return sorted(path for path in new if path.rpartition("::")[0] not in new)


def main(released: Path, current: Path, names: list[str]) -> None:
    found = []
    for name in names or sorted(file.stem for file in current.glob("*.json")):
        if name not in FOR_OUTSIDE_USE | MOVED and not name.startswith(TEST_CRATES):
            found += new_paths(released / f"{name}.json", current / f"{name}.json")
    if found:
        sys.exit("These items are new. Make them private or #[doc(hidden)]:\n  " + "\n  ".join(found))


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:])
