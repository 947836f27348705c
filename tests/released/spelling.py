"""Spells the types, bounds and generics of a description by rustdoc as Rust. `surface.py` uses it."""

PRELUDE = {
    "AsRef", "Box", "Clone", "Copy", "Default", "Drop", "Eq", "Fn", "FnMut", "FnOnce", "From", "Future", "Into",
    "IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send", "Sized", "String", "Sync",
    "TryFrom", "TryInto", "Unpin", "Vec",
}

# rustdoc tells where an item of another crate is defined, which is often a private module. Most are public in the
# root of their crate, or in a top module of std. These are not. A wrong path does not compile with the release.
MODULES = {
    "axum_core::extract": "axum::extract",
    "axum_core::response": "axum::response",
    "clap_builder": "clap",
    "futures_core": "futures",
    "futures_core::future": "futures::future",
    "futures_core::stream": "futures::stream",
    "http": "tonic::codegen::http",
    "http_body": "tonic::codegen",
    "prost::encoding": "prost::encoding",
    "raft": "raft_rs",
    "raft_proto": "raft_rs::eraftpb",
    "rusqlite::types": "rusqlite::types",
    "serde_core": "serde",
    "serde_core::de": "serde::de",
    "tokio::io": "tokio::io",
    "tokio::sync::mpsc": "tokio::sync::mpsc",
    "tokio::sync::watch": "tokio::sync::watch",
    "tonic::body": "tonic::body",
    "tonic::client": "tonic::client",
    "tonic::codec": "tonic::codec",
    "tonic::codegen": "tonic::codegen",
    "tonic::metadata": "tonic::metadata",
    "tonic::server": "tonic::server",
    "tonic::service": "tonic::service",
    "tonic::service::interceptor": "tonic::service::interceptor",
    "tonic::transport": "tonic::transport",
    "tower_service": "tonic::codegen",
}


class Uncovered(Exception):
    """Something public for which no check can be written."""


def tagged(value):
    """The name and the content of a variant in rustdoc's JSON."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts, before=""):
    return f"{before}<{', '.join(parts)}>" if parts else ""


class Spelling:
    """`own` stands for `Self`, and `elided` for a lifetime without a name. `also` is added to each type parameter."""

    def __init__(self, crate, own="Self", elided=None, also=(), bounded=()):
        self.crate, self.own, self.elided, self.also = crate, own, elided, list(also)
        self.bounded = dict(bounded)

    def but(self, **changes):
        return Spelling(**{**vars(self), **changes})

    def name(self, number):
        if number in self.crate.public:
            return self.crate.public[number][0]
        *modules, name = self.crate.paths[str(number)]["path"]
        if modules[0] == "raftline":
            raise Uncovered(f"{name} has no public path")
        if modules[0] in ("core", "alloc", "std"):
            return name if name in PRELUDE else f"std::{modules[1]}::{name}"
        prefixes = ("::".join(modules[:n]) for n in range(len(modules), 0, -1))
        return next((MODULES[p] for p in prefixes if p in MODULES), modules[0]) + "::" + name

    def lifetime(self, name):
        return self.elided or name if name in (None, "'_") else name

    def call(self, inputs, output):
        inside = self.but(elided=None)
        return f"({', '.join(map(inside.type, inputs))})" + (f" -> {inside.type(output)}" if output else "")

    def argument(self, arg):
        return self.lifetime(arg["lifetime"]) if "lifetime" in arg else self.type(arg["type"])

    def path(self, path, more=()):
        kind, args = tagged(path["args"] or {"angle_bracketed": {"args": [], "constraints": []}})
        if kind == "parenthesized":
            return self.name(path["id"]) + self.call(args["inputs"], args["output"])
        parts = list(map(self.argument, args["args"]))
        for constraint in args["constraints"]:
            kind, value = tagged(constraint["binding"])
            value = f" = {self.type(value['type'])}" if kind == "equality" else f": {self.bounds(value)}"
            parts.append(constraint["name"] + value)
        return self.name(path["id"]) + angled(parts + list(more))

    def binder(self, value):
        return angled([param["name"] for param in value["generic_params"]], "for")

    def bound(self, bound):
        kind, value = tagged(bound)
        if kind == "outlives":
            return self.lifetime(value)
        if kind == "use":
            return f"use<{', '.join(self.lifetime(tagged(arg)[1]) for arg in value)}>"
        return self.binder(value) + {"none": "", "maybe": "?"}[value["modifier"]] + self.path(value["trait"])

    def bounds(self, bounds, more=()):
        return " + ".join(dict.fromkeys([*map(self.bound, bounds), *more]))

    def type(self, value):
        kind, value = tagged(value or {"tuple": []})
        if kind == "resolved_path":
            return self.path(value)
        if kind in ("generic", "primitive"):
            return self.own if value == "Self" else value
        if kind == "tuple":
            return "(" + "".join(self.type(part) + "," for part in value) + ")"
        if kind == "slice":
            return f"[{self.type(value)}]"
        if kind == "array":
            return f"[{self.type(value['type'])}; {value['len']}]"
        if kind == "impl_trait":
            return "impl " + self.bounds(value, self.also)
        if kind == "dyn_trait":
            parts = [self.binder(part) + self.path(part["trait"]) for part in value["traits"]]
            return "dyn " + " + ".join(parts + ([self.lifetime(value["lifetime"])] if value["lifetime"] else []))
        if kind == "borrowed_ref":
            to = self.type(value["type"])
            to = f"({to})" if to.startswith(("dyn ", "impl ")) and "+" in to else to
            return f"&{self.lifetime(value['lifetime']) or ''} {'mut ' * value['is_mutable']}{to}"
        if kind == "function_pointer":
            return self.binder(value) + "fn" + self.call([t for _, t in value["sig"]["inputs"]], value["sig"]["output"])
        if kind == "qualified_path":
            of = self.type(value["self_type"])
            # For `T::Name`, rustdoc omits the arguments of the trait. The bounds of `T` have them.
            trait = value["trait"] if value["trait"]["path"] else self.bounded.get((of, value["trait"]["id"]))
            of = f"<{of} as {self.path(trait)}>" if trait else of
            args = value["args"]["angle_bracketed"]["args"] if value["args"] else []
            return f"{of}::{value['name']}{angled(list(map(self.argument, args)))}"
        raise Uncovered(f"a type of the kind {kind}")

    def generics(self, *levels):
        """The parameters, lifetimes first, and the clauses of their `where`."""
        params, clauses, inside = [], [], self.but()
        for generics in levels:
            for param in generics["params"]:
                kind, value = tagged(param["kind"])
                if kind == "const":
                    raise Uncovered("a const parameter")
                if not value.get("is_synthetic"):
                    params.append(param["name"])
                    bounds = self.bounds(value["bounds"], self.also) if kind == "type" else "+".join(value["outlives"])
                    clauses += [f"{param['name']}: {bounds}"] if bounds else []
            for kind, value in map(tagged, generics["where_predicates"]):
                if kind == "lifetime_predicate":
                    clauses.append(f"{value['lifetime']}: {' + '.join(value['outlives'])}")
                else:
                    of = inside.type(value["type"])
                    clauses.append(f"{self.binder(value)}{of}: {self.bounds(value['bounds'])}")
                    traits = (bound["trait_bound"]["trait"] for bound in value["bounds"] if "trait_bound" in bound)
                    inside.bounded.update({(of, t["id"]): t for t in traits if "=" not in self.path(t)})
        return sorted(params, key=lambda name: name[0] != "'"), list(dict.fromkeys(clauses))
