#!/usr/bin/env python3
"""Copies the manual and the files that it links to. Usage: manual.py [--book] [--source-url URL] DIRECTORY

A link to anything else in the checkout leads below the URL, or becomes plain text.
"""

import argparse
import os
import re
import shutil
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
COPIED = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "docs", "config", "policies"]
# A block of code comes first, so that nothing in it counts as a link.
LINK = re.compile(r"^ *```.*?^ *```|\[(?P<text>[^\[\]]*)\]\((?P<path>[^)#:\s]+)(?:#[^)\s]*)?\)", re.M | re.S)


def copy(directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for name in COPIED:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, directory / name, copy_function=shutil.copy)
        else:
            shutil.copy(ROOT / name, directory / name)


def with_valid_links(page: Path, directory: Path, source_url: str) -> str:
    def replace(link: re.Match[str]) -> str:
        if link["path"] is None or (page.parent / link["path"]).is_file():
            return link[0]
        in_checkout = os.path.relpath(page.parent / link["path"], directory)
        return f"[{link['text']}]({source_url}/{in_checkout})" if source_url else link["text"]

    return LINK.sub(replace, page.read_text())


def summary(directory: Path) -> str:
    """mdBook's table of contents: a part for each book of the manual's index, with its pages in their order there."""
    open_pages = set((directory / "docs").rglob("*.md")) - {directory / "docs/README.md"}

    def entry(page: Path) -> str:
        title = page.read_text().splitlines()[0].removeprefix("# ")
        return f"- [{title}]({page.relative_to(directory)})"

    lines = ["# Summary", "[Gossamer](README.md)", "[The manual](docs/README.md)"]
    # The first section has questions, whose answers are on the pages of all others.
    for book in (directory / "docs/README.md").read_text().split("\n## ")[2:]:
        lines.append("\n# " + book.splitlines()[0])
        for number, section in enumerate(book.split("\n### ")):
            indent = "  " if number > 0 else ""
            if indent:
                lines.append(f"- [{section.splitlines()[0]}]()")
            for link in LINK.finditer(section):
                page = directory / "docs" / (link["path"] or "")
                if page in open_pages:
                    open_pages.remove(page)
                    lines.append(indent + entry(page))
    lines.append("\n# Further pages")
    others = set(directory.rglob("*.md")) - set((directory / "docs").rglob("*.md")) - {directory / "README.md"}
    lines.extend(entry(page) for page in sorted(open_pages) + sorted(others))
    return "\n".join(lines) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--source-url", default="")
    parser.add_argument("--book", action="store_true", help="also write SUMMARY.md for mdBook")
    arguments = parser.parse_args()
    directory: Path = arguments.directory.resolve()
    copy(directory)
    for page in directory.rglob("*.md"):
        page.write_text(with_valid_links(page, directory, arguments.source_url.rstrip("/")))
    if arguments.book:
        (directory / "SUMMARY.md").write_text(summary(directory))


if __name__ == "__main__":
    main()
