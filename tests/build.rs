//! Has Cargo watch the folders of migrations that the tests embed.

fn main() {
    println!("cargo::rerun-if-changed=it/sqlite/folders");
}
