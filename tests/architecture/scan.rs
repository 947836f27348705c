//! Parses Rust files with `syn`, and collects the names, imports and functions of each.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use syn::visit::{self, Visit};

/// The segments of a path.
type Segments = Vec<String>;

/// One source file.
#[derive(Debug)]
pub(crate) struct Source {
    /// Its path, with `/` on every system.
    pub(crate) name: String,
    /// Its module path below the crate; empty for the root.
    pub(crate) module: Segments,
    /// Its code without tests.
    pub(crate) product: Code,
    /// Its code with tests.
    pub(crate) all: Code,
}

/// What a file contains, apart from comments and literals.
#[derive(Debug, Default)]
pub(crate) struct Code {
    /// The names of the functions that have a body.
    pub(crate) functions: Vec<String>,
    /// The names of structs, enums, traits and type aliases.
    pub(crate) types: Vec<String>,
    /// The names of the traits that have `#[async_trait]` and are not `pub`.
    pub(crate) private_async_traits: Vec<String>,
    /// Identifiers, and macros as `name!`.
    words: BTreeSet<String>,
    /// Each path of several segments, with the module in which it appears.
    paths: BTreeSet<(Segments, Segments)>,
}

/// Every `.rs` file below a directory.
pub(crate) fn sources(dir: &Path) -> Vec<Source> {
    let (mut found, mut test_modules) = (Vec::new(), Vec::new());
    walk(dir, &[], &mut found, &mut test_modules);
    for source in &mut found {
        if test_modules.iter().any(|module| source.module.starts_with(module)) {
            source.product = Code::default();
        }
    }
    found
}

fn walk(dir: &Path, module: &[String], found: &mut Vec<Source>, test_modules: &mut Vec<Segments>) {
    let entries = fs::read_dir(dir).unwrap_or_else(|e| panic!("{dir:?}: {e}"));
    for path in entries.flatten().map(|entry| entry.path()).collect::<BTreeSet<_>>() {
        let stem = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let mut module = module.to_vec();
        module.extend((!matches!(stem.as_str(), "mod" | "lib" | "main")).then_some(stem));
        if path.is_dir() && !path.ends_with("target") {
            walk(&path, &module, found, test_modules);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap_or_else(|e| panic!("{path:?}: {e}"));
            let name = path.display().to_string().replace('\\', "/");
            let (source, declared) = Source::parse(name, module, &text);
            found.push(source);
            test_modules.extend(declared);
        }
    }
}

impl Source {
    pub(crate) fn new(name: String, module: Segments, text: &str) -> Self {
        Self::parse(name, module, text).0
    }

    /// Also returns the modules that the file declares for tests only.
    fn parse(name: String, module: Segments, text: &str) -> (Self, Vec<Segments>) {
        let file = syn::parse_file(text).unwrap_or_else(|e| panic!("{name}: {e}"));
        let [product, all] = [false, true].map(|with_tests| {
            let mut scanner = Scanner { with_tests, module: module.clone(), ..Scanner::default() };
            scanner.visit_file(&file);
            scanner
        });
        (Self { name, module, product: product.code, all: all.code }, product.test_modules)
    }
}

impl Code {
    /// Whether it names an identifier, a `macro!` or a part of a path.
    pub(crate) fn names(&self, what: &str) -> bool {
        let wanted: Vec<_> = what.split("::").collect();
        let mut parts = self.paths.iter().flat_map(|(_, path)| path.windows(wanted.len()));
        self.words.contains(what) || parts.any(|part| part == wanted)
    }

    /// The absolute form of each path that begins with `crate`, `super`, `self` or a child module.
    pub(crate) fn imports(&self, modules: &BTreeSet<Segments>) -> BTreeSet<Segments> {
        let resolve = |(module, path): &(Segments, Segments)| {
            let is_child = modules.contains(&[module, &path[..1]].concat());
            let mut absolute = module.clone();
            for segment in path {
                match segment.as_str() {
                    "crate" => absolute.clear(),
                    "super" => drop(absolute.pop()),
                    "self" => {}
                    _ => absolute.push(segment.clone()),
                }
            }
            (is_child || matches!(path[0].as_str(), "crate" | "super" | "self")).then_some(absolute)
        };
        self.paths.iter().filter_map(resolve).collect()
    }
}

#[derive(Default)]
struct Scanner {
    with_tests: bool,
    /// The current module, which may be an inline one.
    module: Segments,
    test_modules: Vec<Segments>,
    code: Code,
}

impl Scanner {
    fn skips(&self, attributes: &[syn::Attribute]) -> bool {
        let lists = attributes.iter().filter_map(|attribute| attribute.meta.require_list().ok());
        let mut conditions = lists.filter(|l| l.path.is_ident("cfg")).map(|l| l.tokens.to_string());
        !self.with_tests && conditions.any(|c| c == "test" || c.starts_with("all (test ,"))
    }

    fn path(&mut self, path: Segments) {
        if path.len() > 1 {
            self.code.paths.insert((self.module.clone(), path));
        }
    }

    fn function(&mut self, name: &syn::Ident) {
        self.code.functions.push(name.to_string());
    }

    fn trait_item(&mut self, item: &syn::ItemTrait) {
        self.code.types.push(item.ident.to_string());
        let mut names = item.attrs.iter().filter_map(|attribute| attribute.path().segments.last());
        let is_public = matches!(item.vis, syn::Visibility::Public(_));
        if !is_public && names.any(|name| name.ident == "async_trait") {
            self.code.private_async_traits.push(item.ident.to_string());
        }
    }

    fn use_tree(&mut self, prefix: &[String], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [prefix, &[name.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.use_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.path(with(&name.ident)),
            syn::UseTree::Rename(rename) => self.path(with(&rename.ident)),
            syn::UseTree::Glob(_) => self.path([prefix, &["self".to_owned()]].concat()),
            syn::UseTree::Group(group) => group.items.iter().for_each(|t| self.use_tree(prefix, t)),
        }
    }

    /// Scans the arguments of a macro or an attribute, which `syn` does not parse.
    fn tokens(&mut self, prefix: &[String], tokens: TokenStream) {
        let (mut path, mut colons, mut function) = (Segments::new(), 0, None);
        for token in tokens {
            match &token {
                TokenTree::Punct(punct) if punct.as_char() == ':' => {
                    colons += 1;
                    continue;
                }
                TokenTree::Ident(name) if colons == 2 => path.push(name.to_string()),
                TokenTree::Ident(name) => {
                    match path.last().map(String::as_str) {
                        Some("fn") => function = Some(name.clone()),
                        Some("struct" | "enum" | "trait" | "type") => {
                            self.code.types.push(name.to_string());
                        }
                        _ => {}
                    }
                    self.path(path);
                    path = [prefix, &[name.to_string()]].concat();
                }
                TokenTree::Group(group) => {
                    self.tokens(if colons == 2 { &path } else { &[] }, group.stream());
                    if let Some(name) = function.take_if(|_| group.delimiter() == Delimiter::Brace)
                    {
                        self.function(&name);
                    }
                }
                TokenTree::Punct(punct) if punct.as_char() == '!' => {
                    self.code.words.extend(path.last().map(|name| format!("{name}!")));
                }
                TokenTree::Punct(_) | TokenTree::Literal(_) => {}
            }
            match &token {
                TokenTree::Ident(name) => self.visit_ident(name),
                TokenTree::Group(_) if colons == 2 => path.clear(),
                _ => self.path(std::mem::take(&mut path)),
            }
            colons = 0;
        }
        self.path(path);
    }
}

/// Visits these kinds of node unless they are test code, and first runs the block, if any.
macro_rules! unless_test {
    ($($visit:ident($kind:ident) $(|$this:ident, $node:ident| $block:block)?,)*) => {$(
        fn $visit(&mut self, node: &syn::$kind) {
            if !self.skips(&node.attrs) {
                $(let ($this, $node) = (&mut *self, node); $block;)?
                visit::$visit(self, node);
            }
        }
    )*};
}

impl Visit<'_> for Scanner {
    unless_test! {
        visit_item_fn(ItemFn) |s, f| { s.function(&f.sig.ident) },
        visit_impl_item_fn(ImplItemFn) |s, f| { s.function(&f.sig.ident) },
        visit_trait_item_fn(TraitItemFn) |s, f| {
            if f.default.is_some() { s.function(&f.sig.ident) }
        },
        visit_item_struct(ItemStruct) |s, t| { s.code.types.push(t.ident.to_string()) },
        visit_item_enum(ItemEnum) |s, t| { s.code.types.push(t.ident.to_string()) },
        visit_item_trait(ItemTrait) |s, t| { s.trait_item(t) },
        visit_item_type(ItemType) |s, t| { s.code.types.push(t.ident.to_string()) },
        visit_item_use(ItemUse) |s, import| { s.use_tree(&[], &import.tree) },
        visit_item_impl(ItemImpl), visit_item_const(ItemConst), visit_item_static(ItemStatic),
        visit_item_macro(ItemMacro), visit_field(Field), visit_variant(Variant), visit_local(Local),
    }

    fn visit_item_mod(&mut self, item: &syn::ItemMod) {
        self.module.push(item.ident.to_string());
        match self.skips(&item.attrs) {
            true => self.test_modules.push(self.module.clone()),
            false => visit::visit_item_mod(self, item),
        }
        self.module.pop();
    }

    /// `pub(in crate::node)` imports nothing.
    fn visit_visibility(&mut self, _: &syn::Visibility) {}

    fn visit_ident(&mut self, name: &syn::Ident) {
        self.code.words.insert(name.to_string());
    }

    fn visit_path(&mut self, path: &syn::Path) {
        self.path(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.code.words.extend(call.path.segments.last().map(|name| format!("{}!", name.ident)));
        self.visit_path(&call.path);
        self.tokens(&[], call.tokens.clone());
    }

    fn visit_attribute(&mut self, attribute: &syn::Attribute) {
        self.visit_path(attribute.path());
        if let syn::Meta::List(list) = &attribute.meta {
            self.tokens(&[], list.tokens.clone());
        }
    }
}
