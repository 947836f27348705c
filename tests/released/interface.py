#!/usr/bin/env python3
"""Lists the changes to the public interface, and checks that the changelog names the documented ones.

usage: interface.py OLD.json NEW.json SOURCES CHANGELOG

`interface` beside this file has rustdoc write the two descriptions. SOURCES is the directory of the old release.
Names are matched as text, so the check errs towards asking for an upgrade step.
"""

import json
import re
import sys
from pathlib import Path
from typing import Any, NamedTuple

Json = Any
# Programs end their literals of these structs with `..`, so a new field breaks none.
MAY_GROW = {"raftline::Config", "raftline::pb::Hello", "raftline::pb::Request", "raftline::pb::Response"}


class Item(NamedTuple):
    signature: str
    # A member of a type or a trait, which a program uses without the name of a module.
    is_member: bool
    # A program must know it to build, match or implement its parent.
    is_required: bool


def text(value: Json) -> str:
    """A type or a signature without what differs between two runs."""
    if isinstance(value, list):
        return "[" + ", ".join(map(text, value)) + "]"
    if not isinstance(value, dict):
        return str(value)
    if "path" in value and "args" in value:
        # A name can be imported in more than one way.
        args = value["args"]
        return str(value["path"]).split("::")[-1] + (text(args) if args else "")
    kept = {name: part for name, part in value.items() if name not in ("id", "span") and part not in (None, [], {}, False)}
    if len(kept) == 1 and isinstance(next(iter(kept.values())), str):
        return str(next(iter(kept.values())))
    return "{" + ", ".join(f"{name} {text(part)}" for name, part in kept.items()) + "}"


class Interface:
    """The public items of a crate by the path under which a program finds them."""

    def __init__(self, file: str) -> None:
        crate = json.loads(Path(file).read_text(encoding="utf-8"))
        self.index: dict[str, Json] = crate["index"]
        self.items: dict[str, Item] = {}
        self.walk(crate["root"], "raftline", ())

    def note(self, path: str, kind: str, value: Json) -> None:
        self.items[path] = Item(f"{kind} {text(value)}", is_member=False, is_required=False)

    def note_member(self, path: str, kind: str, value: Json, is_required: bool) -> None:
        self.items[path] = Item(f"{kind} {text(value)}", is_member=True, is_required=is_required)

    def walk(self, number: int, path: str, above: tuple[int, ...]) -> None:
        item = self.index.get(str(number))
        if item is None or number in above:
            return
        above += (number,)
        (kind, inner), = item["inner"].items()
        if kind == "use":
            target = self.index.get(str(inner["id"]))
            if target is None:
                return
            own = "" if inner["is_glob"] else "::" + inner["name"]
            return self.walk(inner["id"], path.rsplit("::", 1)[0] + own, above)
        is_open = "non_exhaustive" not in json.dumps(item["attrs"])
        if kind == "module":
            self.children(inner["items"], path, above)
        elif kind == "struct":
            fields = inner["kind"].get("plain", {}) if isinstance(inner["kind"], dict) else {}
            is_open = is_open and bool(fields) and not fields["has_stripped_fields"]
            self.note(path, "exhaustive struct" if is_open else "struct", inner["generics"])
            tuple_fields = inner["kind"].get("tuple", []) if isinstance(inner["kind"], dict) else []
            self.fields(fields.get("fields", []) + [f for f in tuple_fields if f], path, is_open and path not in MAY_GROW)
            self.methods(inner["impls"], path)
        elif kind == "enum":
            self.note(path, "exhaustive enum" if is_open else "enum", inner["generics"])
            for variant in inner["variants"]:
                self.variant(variant, path, is_open)
            self.methods(inner["impls"], path)
        elif kind == "trait":
            self.note(path, "trait", [inner["generics"], inner["bounds"]])
            for method in inner["items"]:
                self.method(method, path, is_trait=True)
        elif kind == "function":
            self.note(path, "fn", [inner["sig"], inner["generics"]])
        else:
            self.note(path, kind, inner)

    def children(self, numbers: list[int], path: str, above: tuple[int, ...]) -> None:
        for number in numbers:
            child = self.index.get(str(number))
            if child is not None:
                name = child["name"] or "use"
                self.walk(number, f"{path}::{name}", above)

    def fields(self, numbers: list[int], path: str, is_open: bool) -> None:
        for number in numbers:
            field = self.index.get(str(number))
            if field is not None:
                self.note_member(f"{path}.{field['name']}", "field", field["inner"]["struct_field"], is_open)

    def variant(self, number: int, path: str, is_open: bool) -> None:
        variant = self.index[str(number)]
        path = f"{path}::{variant['name']}"
        self.note_member(path, "variant", "", is_open)
        kind = variant["inner"]["variant"]["kind"]
        if isinstance(kind, dict):
            fields = kind.get("tuple") or kind.get("struct", {}).get("fields", [])
            self.fields([f for f in fields if f], path, "non_exhaustive" not in json.dumps(variant["attrs"]))

    def method(self, number: int, path: str, is_trait: bool) -> None:
        method = self.index.get(str(number))
        if method is None:
            return
        (kind, inner), = method["inner"].items()
        needed = is_trait and not inner.get("has_body", False)
        value = [inner["sig"], inner["generics"]] if kind == "function" else inner
        self.note_member(f"{path}::{method['name']}", kind, value, needed)

    def methods(self, impls: list[int], path: str) -> None:
        for number in impls:
            found = self.index.get(str(number))
            inner = found and found["inner"]["impl"]
            if not inner or inner["blanket_impl"]:
                continue
            if inner["trait"] is None:
                for method in inner["items"]:
                    self.method(method, path, is_trait=False)
            else:
                self.note(f"{path} as {text(inner['trait'])}", "impl", "")


def split(path: str) -> tuple[str, str]:
    """The parent of an item, and its name. An implementation of a trait has the name of its type."""
    if " as " in path:
        parent = path.split(" as ")[0]
        return parent, split(parent)[1]
    parent, _, name = path.rpartition("." if "." in path else "::")
    return parent, name


def code_in(markdown: str) -> str:
    """The code blocks and the inline code of a page."""
    return "\n".join(re.findall(r"^ *```.*?^ *```|`[^`]+`", markdown, re.MULTILINE | re.DOTALL))


def documented_code(sources: Path) -> dict[str, str]:
    """The code of the README, the manual and the examples, by file."""
    pages = [sources / "README.md", *sources.glob("docs/*.md")]
    code = {page: code_in(page.read_text(encoding="utf-8")) for page in pages}
    code |= {file: file.read_text(encoding="utf-8") for file in sources.glob("examples/**/*.rs")}
    return {str(file.relative_to(sources)): re.sub(r"(?<!:)//.*", "", text) for file, text in sorted(code.items())}


def upgrade_steps(changelog: Path) -> str:
    """The code in "Before you upgrade" of the newest release."""
    newest = changelog.read_text(encoding="utf-8").split("\n## ")[1]
    return code_in(newest.partition("\n### Before you upgrade")[2].split("\n### ")[0])


def mention(path: str, item: Item) -> str:
    """A pattern for a use of the item. Names in modules repeat those elsewhere, so these need their module."""
    parent, name = split(path.split(" as ")[0])
    if item.is_member or parent == "raftline":
        return rf"\b{name}\b"
    return rf"\b{split(parent)[1]}::(\{{[^;`]*?)?\b{name}\b"


def main(old_file: str, new_file: str, sources: str, changelog: str) -> int:
    old, new = Interface(old_file).items, Interface(new_file).items
    # The members of a type that is gone are not listed.
    gone = [path for path in old if path not in new and (split(path)[0] in new or split(path)[0] not in old)]
    changed = [path for path in old if path in new and old[path].signature != new[path].signature]
    required = [path for path in new if path not in old and new[path].is_required and split(path)[0] in old]
    for title, paths in (("gone", gone), ("changed", changed), ("new, and programs must know it", required)):
        print(f"{title}: {len(paths)}")
        for path in sorted(paths):
            print(f"  {path}")
            if title == "changed":
                print(f"    - {old[path].signature[:300]}\n    + {new[path].signature[:300]}")

    code, steps = documented_code(Path(sources)), upgrade_steps(Path(changelog))
    is_complete = True
    for path in sorted({*gone, *changed, *(split(path)[0] for path in required)}):
        files = [file for file, text in code.items() if re.search(mention(path, old[path]), text)]
        if files and not re.search(rf"\b{split(path)[1]}\b", steps):
            print(f'{path} appears in {files[0]}: name it under "Before you upgrade" in CHANGELOG.md', file=sys.stderr)
            is_complete = False
    return 0 if is_complete else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
