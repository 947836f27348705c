#!/usr/bin/env python3
"""Writes a program that uses each public item of a release: surface.py DESCRIPTION DIRECTORY [EARLIER..]

`surface` beside this file runs it. It stops at an item for which it cannot write a check. Each struct literal lists
all fields, and each match all variants. It omits the checks that the programs in the directories EARLIER have.
Only the DIRECTORY of release 0.1.0 has a file `exceptions`, and its literals may end with a default.
"""
import json
import re
import subprocess
import sys
from collections import Counter, defaultdict
from pathlib import Path

from sealed import Sealed
from spelling import Spelling, Uncovered, angled, tagged

# Traits of the compiler, which a program cannot name.
UNSTABLE = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# rustdoc lists the types of these files, although they are private or only exported as `#[doc(hidden)]`.
HIDDEN = (
    "src/base/zoo.rs", "src/admin/wire/commands.rs", "src/types/commands.rs", "src/admin/wire/answers.rs", "src/testing/hooks.rs",
    "proto/grpc.health.v1.rs", "proto/raftline.internal.rs", "proto/raftline.internal.groups.rs",
)
# It also lists these items and their members, which are hidden or have no public path.
UNNAMED = {"CommandHasher", "Demands", "Internals", "Journal", "Kind", "ReplyDigests", "advance_wall_clock"}
# Methods of the feature `internal`, which may change in any release.
INTERNAL = {"<raftline::Context>::with_protocol"}
# Futures that were not Send, and traits that rustdoc lists wrongly: the release itself fails these checks.
NEVER_HELD = {"Raft::find_leader_info: Send", "Mailbox: UnwindSafe", "Mailbox: RefUnwindSafe"}
# Traits that no program can implement: one has a private supertrait, the other requires a hidden method.
CLOSED = {"raftline::redb::AnyTable", "raftline::typed::Queryable"}
# A future that holds a command is Send only if that is.
HAS_COMMAND = r": raftline::(StateMachine|typed::Replicated|typed::Queryable)\b"
# These futures hold a reference to a closure or to a handle, which must then be Sync.
BORROWING = r"::while_leading$|Cluster<.*, H>>::(group_leader|leader|start)$"
NO_GENERICS: dict[str, list] = {"params": [], "where_predicates": []}
# The size of each generated file and function.
MAX_LINES, MAX_VARIANTS = 490, 50
HEAD = "//! Written by `tests/released/surface`. Do not edit.\n"
PRELUDE = "\nuse crate::*;\n"
MAIN = """//! %s. It is compiled, never run.
#![allow(warnings)]

%s

/// A value of exactly this type: no coercion hides a change.
struct Is<T>(T);

trait Exactly: Sized {
    fn exactly(self) -> Is<Self> { Is(self) }
}

impl<T> Exactly for T {}

fn any<T>() -> T { loop {} }

fn send(_: impl Send) {}
"""


def where(clauses):
    return " where " + ", ".join(clauses) if clauses else ""


def is_exhaustive(item):
    return "non_exhaustive" not in json.dumps(item["attrs"])


class Crate:
    """A description by rustdoc. `public` has all paths of each item, the shortest first."""

    def __init__(self, file):
        crate = json.loads(Path(file).read_text(encoding="utf-8"))
        self.index, self.paths, self.public = crate["index"], crate["paths"], {}
        self.walk(crate["root"], "raftline")
        for paths in self.public.values():
            paths.sort(key=lambda path: (path.count("::"), path))

    def walk(self, number, path):
        self.public.setdefault(number, []).append(path)
        module = self.index.get(str(number), {}).get("inner", {}).get("module")
        for child in module["items"] if module else []:
            child = self.index[str(child)]
            child = child["inner"].get("use", child)
            if child.get("is_glob"):
                raise Uncovered(f"{path} exports {child['source']}::*")
            self.walk(child["id"], f"{path}::{child['name']}")


class Program:
    """The checks, by the module that they are about. Each `on_` method covers a kind of item."""

    def __init__(self, crate, exceptions):
        self.crate, self.exceptions, self.spell = crate, exceptions, Spelling(crate)
        self.is_strict, self.sealed = not exceptions, Sealed(crate.public)
        self.checks, self.names, self.covered = defaultdict(list), Counter(), set()
        for number, paths in sorted(crate.public.items(), key=lambda pair: pair[1]):
            self.path = paths[0]
            self.module = "_".join(self.path.split("::")[1:-1]) or "root"
            if not self.path.startswith("raftline::manual"):  # Only rustdoc sees the manual.
                self.checks["paths"] += [f"use {path} as _;" for path in paths]
            if str(number) in crate.index:
                item, kind, inner = self.take(number)
                try:
                    getattr(self, "on_" + kind)(item, inner)
                except Exception as error:
                    raise Uncovered(f"the {kind} {self.path}") from error
        self.audit()

    def audit(self):
        """Everything that rustdoc lists has a check, and every exception was needed."""
        left = []
        for item in self.crate.index.values():
            if item["name"] in UNNAMED and item["id"] not in self.crate.public:
                inner = tagged(item["inner"])[1]
                self.covered.update([item["id"], *inner.get("items", []), *inner.get("variants", [])])
        for item in self.crate.index.values():
            kind, inner = tagged(item["inner"])
            is_path = kind == "use" or kind == "module" and inner["is_stripped"]
            is_implied = kind == "impl" and (inner["is_synthetic"] or inner["blanket_impl"])
            is_hidden = item["span"] and item["span"]["filename"].endswith(HIDDEN)
            if item["crate_id"] == 0 and not (item["id"] in self.covered or is_path or is_implied or is_hidden):
                left.append(f"{kind} {item['name']} at {item['span']}")
        left += [f"the exception for {path}" for path in self.exceptions]
        if left:
            raise Uncovered("\n".join(left))

    def take(self, number):
        self.covered.add(number)
        item = self.crate.index[str(number)]
        return (item, *tagged(item["inner"]))

    def name(self, what):
        name = f"{self.path.split('::')[-1]}_{what}"
        self.names[self.module, name] += 1
        count = self.names[self.module, name]
        return name if count == 1 else f"{name}_{count}"

    def check(self, what, generics, args, result, body, before=""):
        head = f"{before} fn {self.name(what)}{angled(generics[0])}({args})" + (f" -> {result}" if result else "")
        self.checks[self.module].append(f"{head}{where(generics[1])} {{ {body} }}")

    def held(self, claim):
        return self.path.removeprefix("raftline::") + claim not in NEVER_HELD

    def exception(self):
        code = self.exceptions.pop(self.path, None)
        return f"\n// A known exception.\n{code},\n" if code else ""

    def on_module(self, item, inner):
        """It has nothing but its paths."""

    def on_constant(self, item, inner):
        for path in self.crate.public[item["id"]]:
            self.constant("value", path, self.spell, inner["type"], NO_GENERICS)

    def constant(self, what, path, spell, of, generics):
        of = spell.but(elided="'static").type(of)
        self.check(what, spell.generics(generics), "", f"Is<{of}>", f"const {{ {path} }}.exactly()")

    def on_function(self, item, inner):
        for path in self.crate.public[item["id"]]:
            self.call("call", path, inner, self.spell, NO_GENERICS)

    def call(self, what, path, function, spell, outer):
        inputs, output, header = function["sig"]["inputs"], function["sig"]["output"], function["header"]
        # The result of a method borrows from `self`. A free function has to say so.
        borrows = inputs and inputs[0][0] == "self" and "borrowed_ref" in inputs[0][1]
        result = spell.but(elided="'this" if borrows else None).type(output)
        this = "'this" if "'this" in result else None
        types = [param for param in spell.generics(function["generics"])[0] if param[0] != "'"]
        call = f"{path}{angled(types, '::')}({', '.join(f'a{n}' for n in range(len(inputs)))})"

        def head(spell):
            params, clauses = spell.generics(outer, function["generics"])
            args = (f"a{n}: {spell.but(elided=None if n else this).type(t)}" for n, (_, t) in enumerate(inputs))
            return ([this] * bool(this) + params, clauses), ", ".join(args)

        before, wait = ("async", ".await") if header["is_async"] else ("", "")
        self.check(what, *head(spell), f"Is<{result}>", f"{call}{wait}.exactly()", before)
        if header["is_const"]:
            self.check(what + "_is_const", *head(spell), result, call, "const")
        is_opaque = header["is_async"] or result.startswith("impl ") and "+ Send" not in result
        if is_opaque and self.held(f"::{what}: Send"):
            # rustdoc does not tell whether it is Send. The check with the release does.
            (params, clauses), args = head(spell.but(also=["Send", "Sync"] if re.search(BORROWING, path) else ["Send"]))
            clauses += [f"{c.split(':')[0]}::Future: Send" for c in clauses if ": tonic::client::GrpcService" in c]
            clauses += [f"{c.split(':')[0]}::Command: Send" for c in clauses if re.search(HAS_COMMAND, c)]
            self.check(what + "_is_send", (params, clauses), args, "", f"send({call})")

    def declared(self, item, inner):
        """A type and its generics. Checks that its other paths, and its defaults, mean the same type."""
        generics = params, _ = self.spell.generics(inner["generics"])
        args = [self.spell.type(inner["arguments"][p]) if p in inner.get("arguments", ()) else p for p in params]
        own = self.path + angled(args)
        for path in self.crate.public[item["id"]][1:]:
            self.check("path", generics, f"it: Is<{path}{angled(args)}>", f"Is<{own}>", "it")
        defaults = [param["kind"].get("type", {}).get("default") for param in inner["generics"]["params"]]
        if any(defaults):
            needed = args[: defaults.count(None)]
            full = self.path + angled(needed + [self.spell.type(default) for default in defaults if default])
            bounds = params[: len(needed)], self.sealed.bounds_in(" ".join([full, *self.aliased(inner)]))
            self.check("defaults", bounds, f"it: Is<{self.path}{angled(needed)}>", f"Is<{full}>", "it")
        return own, generics

    def aliased(self, inner):
        return [self.spell.type(inner["type"])] if "type" in inner else []

    def on_type_alias(self, item, inner):
        own, (params, clauses) = self.declared(item, inner)
        meant = self.spell.type(inner["type"])
        # An alias need not state the bounds that it relies on.
        clauses += sorted({f"{of}: {trait}" for of, trait in re.findall(r"<(\w+) as ([\w:]+)>", meant)})
        clauses += self.sealed.bounds_in(meant)
        self.check("alias", (params, clauses), f"it: Is<Box<{own}>>", f"Is<Box<{meant}>>", "it")

    def fields(self, shape, own):
        """The form of a struct or variant, its public fields with their types, and whether it has no others."""
        form, value = tagged(shape)
        if value is None:
            return "unit", {}, True
        numbers = value if form == "tuple" else value["fields"] + [None] * value["has_stripped_fields"]
        fields = (self.take(number) for number in numbers if number is not None)
        return form, {field["name"]: self.spell.but(own=own).type(of) for field, _, of in fields}, None not in numbers

    def literal(self, path, form, fields, rest=""):
        if form == "tuple":
            return f"{path}({'any(),' * len(fields)})"
        return path if form == "unit" else f"{path} {{ {''.join(f'{name}: any(),' for name in fields)} {rest} }}"

    def on_struct(self, item, inner):
        for instance in self.sealed.instances(inner):
            self.struct(item, instance)

    def struct(self, item, inner):
        own, generics = self.declared(item, inner)
        form, fields, is_whole = self.fields(inner["kind"], own)
        traits = self.impls(inner["impls"], generics[1])
        if fields:
            # A field can be moved out, unless its struct has a destructor.
            by = "&" * ("Drop" in traits)
            reads = (f"let _: Is<{by}{of}> = {f'(&it.{n})' if by else f'it.{n}'}.exactly();" for n, of in fields.items())
            self.check("fields", generics, f"it: {own}", "", "".join(reads))
        if is_whole and is_exhaustive(item):
            rest = self.exception() + "..Default::default()" * ("Default" in traits and not self.is_strict)
            self.check("literal", generics, "", own, self.literal(self.path, form, fields, rest))

    def on_enum(self, item, inner):
        own, generics = self.declared(item, inner)
        arms, built = "", []
        for variant, _, shape in map(self.take, inner["variants"]):
            path = f"{self.path}::{variant['name']}"
            form, fields, is_whole = self.fields(shape["kind"], own)
            arms += f"{path} {{ .. }} => {{}}\n"
            if is_whole and is_exhaustive(variant):
                built.append(f"let _: {own} = {self.literal(path, form, fields)};")
            if shape["discriminant"]:
                built.append(f"const _: () = assert!({path} as i128 == {shape['discriminant']['value']});")
            if fields:
                pattern = "".join(f"{name}: a{n}," for n, name in enumerate(fields))
                reads = "".join(f"let _: Is<{of}> = a{n}.exactly();" for n, of in enumerate(fields.values()))
                self.check(variant["name"], generics, f"it: {own}", "", f"if let {path} {{ {pattern} .. }} = it {{ {reads} }}")
        arms += self.exception() if is_exhaustive(item) and not inner["has_stripped_variants"] else "_ => {}"
        if len(inner["variants"]) <= MAX_VARIANTS:
            self.check("match", generics, f"it: {own}", "", f"match it {{ {arms} }}")
        else:
            # A match cannot be split, and this one is too long for a function.
            self.checks[self.module].append(f"const {self.name('match')}: fn({own}) = |it| match it {{ {arms} }};")
        for start in range(0, len(built), MAX_VARIANTS):
            self.check("variants", generics, "", "", "".join(built[start : start + MAX_VARIANTS]))
        self.impls(inner["impls"], generics[1])

    def impls(self, numbers, declared=()):
        """Checks methods and implemented traits. Returns the names of the traits."""
        traits, alike = set(), defaultdict(list)
        taken = [self.take(number)[2] for number in numbers if number not in self.covered]
        whole = [{**impl, "items": list(map(self.take, impl["items"]))} for impl in taken]
        for impl in (instance for impl in whole for instance in self.sealed.instances(impl)):
            members = impl["items"]
            trait = impl["trait"] and impl["trait"]["path"].split("::")[-1]
            # A blanket implementation follows from the others.
            if impl["blanket_impl"] or impl["is_negative"] or trait in UNSTABLE or not self.held(f": {trait}"):
                continue
            spell = self.spell.but(own=self.spell.type(impl["for"]))
            if trait:
                traits.add(trait)
                types = [f"{m['name']} = {spell.type(of['type'])}" for m, kind, of in members if kind == "assoc_type"]
                params, clauses = spell.generics(impl["generics"])
                # For Send and its like, rustdoc omits the bounds that the type declares.
                implied = self.sealed.bounds_in(spell.own) or declared
                generics = tuple(params), (*clauses, *(implied if impl["is_synthetic"] else ()))
                bound = spell.but(elided="'any").path(impl["trait"], types)
                bound = "for<'any> " * ("'any" in bound) + bound
                # Traits with arguments stand alone: two of them could be ambiguous.
                alike[spell.own, generics, bound if "<" in bound else ""].append(bound)
                continue
            for member, kind, inner in members:
                path = f"<{spell.own}>::{member['name']}"
                if kind == "assoc_const":
                    self.constant(member["name"], path, spell, inner["type"], impl["generics"])
                elif path not in INTERNAL:
                    self.call(member["name"], path, inner, spell, impl["generics"])
        for (own, generics, _), bounds in alike.items():
            self.check("traits", generics, f"it: {own}", "impl " + " + ".join(sorted(bounds)), "it")
        return traits

    def on_trait(self, item, inner):
        if inner["generics"]["params"]:
            raise Uncovered("a trait with parameters")
        bound = {"trait": {"id": item["id"], "args": None}, "generic_params": [], "modifier": "none"}
        outer = {**NO_GENERICS, "params": [{"name": "This", "kind": {"type": {"bounds": [{"trait_bound": bound}]}}}]}
        spell, generics = self.spell.but(own="This"), self.spell.generics(outer)
        inner = {**inner, "bounds": [bound for bound in inner["bounds"] if not self.sealed.is_private(bound)]}
        implied = spell.bounds(inner["bounds"], self.crate.public[item["id"]])
        self.check("implies", generics, "it: This", f"impl {implied}", "it")
        if inner["is_dyn_compatible"]:
            types = [f"{m['name']} = This::{m['name']}" for m, k, _ in map(self.take, inner["items"]) if k == "assoc_type"]
            self.check("object", generics, "it: &This", f"&dyn {self.path}{angled(types)}", "it")
        # The implementing type and its associated types promise no more than the trait asked for.
        params, clauses, required, provided = ["This"], [f"This: {spell.bounds(inner['bounds'], ['Sized'])}"], [], []
        for member, kind, value in map(self.take, inner["items"]):
            name = member["name"]
            if kind == "assoc_type":
                bounds = spell.bounds(value["bounds"], ["Sized"])
                self.check(name, generics, f"it: This::{name}", f"impl {bounds}", "it")
                params.append(name)
                clauses.append(f"{name}: {bounds}")
                required.append(f"type {name} = {name};")
            elif kind == "assoc_const":
                self.constant(name, f"<This as {self.path}>::{name}", spell, value["type"], outer)
                of = self.spell.but(elided="'static").type(value["type"])
                (provided if value["value"] else required).append(f"const {name}: {of} = loop {{}};")
            else:
                self.call(name, f"<This as {self.path}>::{name}", value, spell, outer)
                (provided if value["has_body"] else required).append(self.method(name, value))
        if "raftline::" in clauses[0] or "'static" in clauses[0] and len(params) > 1:
            # The implementing type does not derive these from its parameters.
            clauses.append(f"Self: {spell.bounds(inner['bounds'])}")
        versions = [("required", required)] + [("whole", required + provided)] * bool(provided)
        for what, members in [] if self.path in CLOSED else versions:
            own = self.name(what) + angled(params)
            held = ", ".join(["This"] + [f"fn() -> {param}" for param in params[1:]])
            self.checks[self.module].append(
                f"#[derive(Debug)] struct {own}({held});"
                f"impl{angled(params)} {self.path} for {own}{where(clauses)} {{ {''.join(members)} }}")
        self.impls(inner["implementations"])

    def method(self, name, function):
        params, clauses = self.spell.generics(function["generics"])
        args = ", ".join(f"{n if n == 'self' else '_'}: {self.spell.type(t)}" for n, t in function["sig"]["inputs"])
        result = self.spell.type(function["sig"]["output"])
        before = "async " * function["header"]["is_async"]
        body = "async { any() }" if result.startswith("impl Future") else "any()"
        return f"{before}fn {name}{angled(params)}({args}) -> {result}{where(clauses)} {{ {body} }}"


def formatted(code):
    config = Path(__file__).resolve().parents[2] / "rustfmt.toml"
    return subprocess.check_output(["rustfmt", "--config-path", config], input=code, encoding="utf-8")


def separator(module):
    return "\n" if module == "paths" else "\n\n"


def essence(check):
    """A formatted check without the number that tells it from others of the same name."""
    return re.sub(r"^((?:async |const )?fn \w+?)_\d+\b", r"\1", check)


def read(directory):
    """The essence of each check that `write` has put into a directory."""
    for file in directory.glob("*_*.rs"):
        code = file.read_text(encoding="utf-8").removeprefix(HEAD + PRELUDE)
        yield from map(essence, code.strip().split(separator(file.stem.rpartition("_")[0])))


def without(known, checks):
    """The formatted checks of each module, except for the known ones. A check that differs in any way stays."""
    left = {}
    for module, items in checks.items():
        items = formatted(separator(module).join(items)).strip().split(separator(module))
        if new := [item for item in items if essence(item) not in known]:
            left[module] = new
    return left


def write(checks, directory, summary):
    files = {}
    for module, items in checks.items():
        parts = [""]
        for item in separator(module).join(items).split("\n\n"):
            if (parts[-1] + item).count("\n") > MAX_LINES:
                parts.append("")
            parts[-1] += f"\n{item}\n"
        for number, part in enumerate(parts, 1):
            files[f"{module}_{number}"] = PRELUDE + part
    files["main"] = formatted(MAIN % (summary, "".join(f"mod {name};" for name in files)))
    directory.mkdir(parents=True, exist_ok=True)
    for stale in directory.glob("*.rs"):
        stale.unlink()
    for name, code in files.items():
        (directory / f"{name}.rs").write_text(HEAD + code, encoding="utf-8")


def main(description, directory, *earlier):
    exceptions = directory / "exceptions"
    lines = exceptions.read_text(encoding="utf-8").splitlines() if exceptions.exists() else []
    crate = Crate(description)
    program = Program(crate, dict(line.split(None, 1) for line in lines if line and line[0] != "#"))
    checks = without({check for other in earlier for check in read(other)}, program.checks)
    write(checks, directory, "Has the checks that no earlier surface has" if earlier else "Uses each public item of a release")
    print(f"{directory}: {sum(map(len, checks.values()))} checks")


main(*map(Path, sys.argv[1:]))
