//! The macro `raftline::sqlite::migrations!`. Use it through raftline, with its feature `sqlite`.
//!
//! It selects, orders and decodes the files. It never cuts a "down" part: raftline does that, and
//! needs the whole text to recognise a migration that an earlier release has run.

mod folder;
mod header;
#[cfg(test)]
mod tests;
mod text;
mod tool;

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use proc_macro::{TokenStream, TokenTree};

use folder::Files;
use tool::Tool;

/// The tool is one of these, where `plain` stands for numbered files:
///
/// | tool | files | order |
/// | --- | --- | --- |
/// | `sqlx` | `1_name.sql`, `1_name.up.sql` | by number |
/// | `golang_migrate` | `1_name.up.sql` | by number |
/// | `goose`, `sql_migrate` | `1_name.sql` | by number |
/// | `dbmate` | `20240301120000_name.sql` | by name |
/// | `diesel` | `2024-03-01-120000_name/up.sql` | by the version as text, without dashes |
/// | `rusqlite_migration` | `01-name/up.sql` | by number |
/// | `prisma` | `20240301120000_name/migration.sql` | by name |
/// | `drizzle` | those in `meta/_journal.json`; without it, as `prisma` | as listed |
/// | `refinery` | `V1__name.sql`, `U2__name.sql` | by number |
/// | `flyway` | `V1.2__name.sql` | by each number in turn |
/// | `plain` | `1.sql`, `002-name.sql`, `2024-03-01_name.sql` | by each number in turn |
///
/// - The migrations get the numbers 1, 2, 3 and so on, which `schema_version`, `needs` and `import`
///   use.
/// - "Down" files and hidden files are left out. Files are UTF-8, or UTF-16 with a byte order mark.
///   All line ends become LF.
/// - The files of `sqlx` begin with foreign keys on. As in sqlx, `DROP TABLE` then cascades, but
///   the rebuild of a table is refused if it would lose rows of others. If your sqlx connection had foreign keys off, name `plain`.
/// - The files of other tools begin with foreign keys off. Their `PRAGMA foreign_keys` has no
///   effect if the tool runs them in a transaction. A `DROP TABLE` that would cascade into rows is
///   refused if the tool would fail, and for `plain` and `flyway`. `docs/sqlite.md` has the rules
///   for each tool.
/// - The build fails for an ambiguous order, a SQL file that does not fit the tool, a migration in
///   Go or Rust, variables, and Flyway's repeatable migrations.
/// - If a merge puts a file before one that has run, the node refuses to start and names both.
///   Rename the new one, so that it comes last.
#[proc_macro]
pub fn migrations(input: TokenStream) -> TokenStream {
    let code = expand(input).unwrap_or_else(|why| format!("::core::compile_error!({why:?})"));
    code.parse().expect("invariant: Debug has escaped every text in the code")
}

fn expand(input: TokenStream) -> Result<String, String> {
    let (folder, tool) = arguments(input).ok_or_else(|| {
        let tools = tool::NAMES.map(|(name, _)| name).join(", ");
        format!(
            "name the folder and its tool, as in migrations!(\"db/migrations\", sqlx), because \
             tools run the same files differently. The tools are {tools}"
        )
    })?;
    let package = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from);
    let root = package.clone().or_else(|| env::current_dir().ok()).unwrap_or_default();
    let root = root.join(&folder);
    let mut files = Files::new();
    read(&root, "", &mut files).map_err(|e| format!("cannot read {}: {e}", root.display()))?;
    let migrations = folder::migrations(&files, tool).map_err(|why| format!("{folder}: {why}"))?;
    if package.is_some_and(|package| !is_watched(&package, &folder)) {
        return Err(format!(
            "Cargo would not notice a new file in {folder}. Put this into build.rs, beside \
             Cargo.toml: fn main() {{ println!(\"cargo::rerun-if-changed={folder}\"); }}"
        ));
    }
    let mut inputs = String::new();
    let mut list = String::new();
    for (number, (name, sql)) in (1..).zip(migrations) {
        // A compiler cache knows only the files that the compiler has read.
        inputs += &format!("const _: &[u8] = ::core::include_bytes!({:?});", root.join(name));
        list += &format!("({number}u32, {sql:?}),");
    }
    Ok(format!("{{ {inputs} &[{list}] }}"))
}

fn arguments(input: TokenStream) -> Option<(String, Tool)> {
    let tokens: Vec<_> = input.into_iter().collect();
    let words: Vec<_> = tokens.iter().map(TokenTree::to_string).filter(|w| w != ",").collect();
    let [folder, tool] = words.as_slice() else { return None };
    let folder = folder.trim_start_matches('r').trim_matches('#');
    let folder = folder.strip_prefix('"')?.strip_suffix('"')?;
    let (_, tool) = tool::NAMES.into_iter().find(|(name, _)| name == tool)?;
    Some((folder.to_owned(), tool))
}

/// On stable Rust, only a build script can make Cargo watch a folder. One with another name than
/// build.rs is trusted.
fn is_watched(package: &Path, folder: &str) -> bool {
    let names: Vec<_> =
        folder.split('/').filter(|name| !matches!(*name, "" | "." | "..")).collect();
    // A parent counts only at the end of a path: `src/proto` does not cover `src/migrations`.
    let mut parents = names.iter().flat_map(|name| [format!("{name}\""), format!("{name}/\"")]);
    match fs::read_to_string(package.join("build.rs")) {
        Ok(script) => {
            names.last().is_none_or(|name| script.contains(name))
                || parents.any(|end| script.contains(&end))
        }
        Err(_) => env::var_os("OUT_DIR").is_some(),
    }
}

/// Leaves out hidden files, such as those of macOS and of editors.
fn read(directory: &Path, prefix: &str, files: &mut Files) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let path = entry.path();
        let name = format!("{prefix}{}", entry.file_name().display());
        if path.is_dir() {
            read(&path, &format!("{name}/"), files)?;
        } else if name.ends_with(".sql")
            || name.ends_with(header::METADATA)
            || name == folder::JOURNAL
        {
            let bytes = fs::read(path).map_err(|e| io::Error::other(format!("{name}: {e}")))?;
            files.insert(name, bytes);
        } else {
            files.insert(name, Vec::new());
        }
    }
    Ok(())
}
