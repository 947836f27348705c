"""Checks the output of rustdoc: python3 .ci/doc_links.py target/doc/raftline

Every page in docs must be there. Every link in the manual or into it must lead to a file, and to an anchor of that file.
"""

import sys
from collections.abc import Iterator
from functools import cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The anchors and the links of an HTML file."""

    def __init__(self) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[str] = set()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        values = {name: value or "" for name, value in attrs}
        self.anchors.add(values.get("id", ""))
        # The anchor of a link to the source is a range of lines.
        if tag == "a" and "src" not in values.get("class", "").split():
            self.links.add(values.get("href", ""))
        elif tag == "img":
            self.links.add(values.get("src", ""))


@cache
def parse(path: Path) -> Page:
    page = Page()
    page.feed(path.read_text(encoding="utf-8"))
    return page


def missing_pages(manual: Path) -> Iterator[str]:
    for source in sorted(Path("docs").glob("*.md")):
        module = "" if source.stem == "README" else source.stem.replace("-", "_")
        if not (manual / module / "index.html").is_file():
            yield f"{source}: add it to the module `manual` in src/lib.rs"


def broken_links(path: Path, manual: Path) -> Iterator[str]:
    for link in sorted(parse(path).links):
        url = urlsplit(link)
        if url.scheme in ("http", "https", "mailto", "data"):
            continue
        target = (path.parent / unquote(url.path)).resolve() if url.path else path
        if manual not in (*path.parents, *target.parents):
            continue
        if not target.is_file():
            yield f"{path}: {link}: no such file"
        elif unquote(url.fragment) not in parse(target).anchors:
            yield f"{path}: {link}: no such anchor"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    crate = Path(sys.argv[1]).resolve()
    manual = crate / "manual"
    faults = list(missing_pages(manual))
    for path in sorted(crate.rglob("*.html")):
        if b"manual" in path.read_bytes():
            faults.extend(broken_links(path, manual))
    if faults:
        sys.exit("\n".join(faults))
    print("the links and anchors of the manual work")


if __name__ == "__main__":
    main()
