"""Replaces a parameter with a private bound by each public type that meets it.

`surface.py` uses it. A program cannot name `T: Backend`, but it can use such an item with
`Sqlite<T>` and with `Redb<T>`.
"""

import re
from typing import Any

# The public types that implement the private traits.
TYPES = ("raftline::redb::Redb", "raftline::sqlite::Sqlite")
# For each private trait, what those types ask of their parameter. It is in their module.
TRAITS = {"Answering": "Queries", "Backend": "StateMachine", "Untyped": None}


def private_name(node: Any) -> str | None:
    """The name of the private trait, if this part of a description refers to one."""
    is_path = isinstance(node, dict) and "id" in node and isinstance(node.get("path"), str)
    name: str = node["path"].split("::")[-1] if is_path else ""
    return name if name in TRAITS else None


class Sealed:
    """`public` has the paths of each public item, by its id."""

    def __init__(self, public: dict[int, list[str]]) -> None:
        self.ids = {path: number for number, paths in public.items() for path in paths}

    def is_private(self, bound: Any) -> bool:
        return private_name(bound.get("trait_bound", {}).get("trait")) is not None

    def bounds_in(self, code: str) -> list[str]:
        """The clauses without which the types of databases in this code are not valid."""
        found = re.findall(r"(?:Database|Reader)<(raftline::\w+)::\w+<(\w+)>", code)
        return sorted({f"{name}: {module}::StateMachine" for module, name in found})

    def instances(self, item: Any) -> list[Any]:
        """The struct or the impl itself, or a copy of it for each of the public types."""
        for param in item["generics"]["params"]:
            bounds = param["kind"].get("type", {}).get("bounds", [])
            is_sealed = any(map(self.is_private, bounds))
            if is_sealed or self.is_backend_of(item.get("for"), param["name"]):
                return [self.instance(item, param["name"], path) for path in TYPES]
        return [item]

    def is_backend_of(self, of: Any, name: str) -> bool:
        """rustdoc omits the bounds of the type in an impl of `Send` and its like."""
        path = (of or {}).get("resolved_path", {})
        types = [self.ids.get(f"raftline::typed::{kind}") for kind in ("Database", "Reader")]
        if not path or path["id"] not in types:
            return False
        return bool(path["args"]["angle_bracketed"]["args"][0] == {"type": {"generic": name}})

    def instance(self, item: Any, name: str, path: str) -> Any:
        args = {"angle_bracketed": {"args": [{"type": {"generic": name}}], "constraints": []}}
        public = {"resolved_path": {"id": self.ids[path], "path": path, "args": args}}
        module = path.rpartition("::")[0]

        def rewrite(node: Any) -> Any:
            if isinstance(node, list | tuple):
                return [rewrite(part) for part in node if not needs_private_type(part)]
            if not isinstance(node, dict):
                return node
            if node == {"generic": name}:
                return public
            if trait := private_name(node):
                return {**node, "id": self.ids[f"{module}::{TRAITS[trait]}"]}
            if "bounds" in node and "type" in node and any(map(self.is_private, node["bounds"])):
                return {**node, "bounds": rewrite(node["bounds"])}
            return {key: rewrite(value) for key, value in node.items()}

        return {**rewrite(item), "arguments": {name: public}}


def needs_private_type(clause: Any) -> bool:
    """Whether a clause is about an associated type of a private trait.

    The check with the release shows whether the public types meet it.
    """
    of = clause.get("bound_predicate", {}).get("type", {}) if isinstance(clause, dict) else {}
    return "qualified_path" in of
