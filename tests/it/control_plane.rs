//! The example `control_plane`, and the page of the manual that shows it.

#[path = "../../examples/control_plane/rebalancer.rs"]
mod rebalancer;
#[path = "../../examples/control_plane/state.rs"]
mod state;
#[path = "../../examples/control_plane/test.rs"]
mod test;

#[test]
fn the_page_shows_the_files_of_the_example() {
    let read = |path: &str| std::fs::read_to_string(::support::root().join(path)).unwrap();
    let page = read("docs/control-plane.md");
    let blocks =
        page.split("```rust,ignore\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let files = ["state", "rebalancer", "main", "data_node", "test"]
        .map(|name| read(&format!("examples/control_plane/{name}.rs")));
    let bodies = files.iter().map(|file| file.split_once("\n\n").unwrap().1);
    assert_eq!(Vec::from_iter(blocks), Vec::from_iter(bodies));
}
