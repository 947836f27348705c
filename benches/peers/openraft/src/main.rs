//! A node of the released openraft. `peers` starts this program in place of itself, with the same
//! arguments. The clients and the commands come from the sources of `peers`.

#![allow(dead_code, reason = "other variants use the rest of the shared modules")]

#[path = "../../src/histogram.rs"]
mod histogram;
#[path = "../../src/kv.rs"]
mod kv;
#[path = "../../src/load.rs"]
mod load;
#[path = "../../src/node.rs"]
mod node;
#[path = "../../src/procfs.rs"]
mod procfs;
#[path = "../../src/table.rs"]
mod table;
#[warn(dead_code)]
mod variants;
#[path = "../../src/wire.rs"]
mod wire;

use clap::Parser;
use peers::Result;

/// The nodes of openraft, for `peers run`.
#[derive(Parser)]
enum What {
    /// A node, started by `peers run`.
    Node(node::Setup),
}

fn main() -> Result<()> {
    let What::Node(setup) = What::parse();
    node::run(setup)
}
