"""Copies what a crate re-exports from other crates of its workspace into the crate's rustdoc JSON.

cargo-semver-checks reads one crate at a time. It would report an item that moved to another crate as missing although
its old path still works, and it would not notice a change to an item that was always re-exported.

Usage: reexports.py INPUT OUTPUT, two directories with one CRATE.json for each crate.
"""

import gc
import json
import sys
from pathlib import Path
from typing import Any, NamedTuple

Json = Any

# In this version, every integer in an item's `inner` and `visibility` is an id, and those in lists are its children.
FORMAT_VERSION = 57


class Location(NamedTuple):
    """An item by the id that it has in one crate's JSON. Each crate numbers its own items and those it mentions."""

    crate: str
    id: int


class Workspace:
    """The rustdoc JSON of all crates, by their names."""

    def __init__(self, crates: dict[str, Json]) -> None:
        self.crates = crates
        self.definitions = {
            (summary["kind"], *summary["path"]): Location(name, int(number))
            for name, crate in crates.items()
            for number, summary in crate["paths"].items()
            if summary["crate_id"] == 0
        }

    def item(self, location: Location) -> Json:
        return self.crates[location.crate]["index"].get(str(location.id))

    def summary(self, location: Location) -> Json:
        return self.crates[location.crate]["paths"].get(str(location.id))

    def definition(self, location: Location) -> Location:
        """Where an item is defined, if that is in another crate of the workspace; otherwise the same location."""
        summary = self.summary(location)
        if summary is None or summary["crate_id"] == 0:
            return location
        return self.definitions.get((summary["kind"], *summary["path"]), location)

    def is_blanket_impl(self, location: Location) -> bool:
        item = self.item(location)
        return item is not None and item["inner"].get("impl", {}).get("blanket_impl") is not None


class Merge:
    """One crate's JSON under construction: its root, and everything that the root contains or re-exports.

    Items that are only mentioned in a signature stay outside. The checker takes a supertrait that it can see but cannot
    import for a seal, and would then allow new required methods.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self.ids: dict[Location, int] = {}
        self.pending: list[Location] = []

    def run(self, name: str) -> Json:
        crate = self.workspace.crates[name]
        root = self.include(Location(name, crate["root"]))
        index: dict[int, Json] = {}
        while self.pending:
            location = self.pending.pop()
            item = self.workspace.item(location)
            if item is not None and self.ids[location] not in index:
                index[self.ids[location]] = self.copy(location, item)
        # The checker looks up `Sized` by its path, even in a crate that never mentions it.
        for number, summary in crate["paths"].items():
            if summary["path"] == ["core", "marker", "Sized"]:
                self.new_id(Location(name, int(number)))
        # The checker only asks whether a `crate_id` is the root's, so those of other crates need no new numbers.
        paths = {new: found for old, new in self.ids.items() if (found := self.workspace.summary(old))}
        return crate | {"root": root, "index": index, "paths": paths}

    def copy(self, location: Location, item: Json) -> Json:
        inner = item["inner"]
        alias = inner.get("type_alias", {}).get("type", {}).get("resolved_path")
        target = inner.get("use") or alias
        if target and target["id"] is not None:
            self.include(Location(location.crate, target["id"]))
        return item | {
            "id": self.ids[location],
            "inner": self.renumber(location.crate, inner),
            "visibility": self.renumber(location.crate, item["visibility"]),
            "docs": None,
            "links": {},
        }

    def renumber(self, crate: str, value: Json) -> Json:
        if type(value) is int:
            return self.new_id(Location(crate, value))
        if isinstance(value, dict):
            return {key: self.renumber(crate, field) for key, field in value.items()}
        if not isinstance(value, list):
            return value
        elements = []
        for element in value:
            if type(element) is not int:
                elements.append(self.renumber(crate, element))
            # rustdoc repeats each `impl<T> Trait for T` on every type. These fill the file, and no lint needs them.
            elif not self.workspace.is_blanket_impl(Location(crate, element)):
                elements.append(self.include(Location(crate, element)))
        return elements

    def include(self, location: Location) -> int:
        self.pending.append(self.workspace.definition(location))
        return self.new_id(location)

    def new_id(self, location: Location) -> int:
        return self.ids.setdefault(self.workspace.definition(location), len(self.ids))


def main(source: Path, destination: Path) -> None:
    # JSON has no cycles, and searching millions of objects for them would take most of the time.
    gc.disable()
    crates = {file.stem: json.loads(file.read_bytes()) for file in source.glob("*.json")}
    for name, crate in crates.items():
        if crate["format_version"] != FORMAT_VERSION:
            sys.exit(f"{name}.json has format {crate['format_version']}, and this script knows {FORMAT_VERSION}")
    workspace = Workspace(crates)
    destination.mkdir(parents=True, exist_ok=True)
    for name in crates:
        (destination / f"{name}.json").write_text(json.dumps(Merge(workspace).run(name)))


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]), Path(sys.argv[2]))
