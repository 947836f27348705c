//! What the programs of this workspace share: results as JSON lines, and the machine that they
//! were measured on.

pub mod machine;
pub mod results;

/// The error type of these programs.
pub type Fault = Box<dyn std::error::Error + Send + Sync>;
/// A result with [`Fault`] as its error.
pub type Result<T> = std::result::Result<T, Fault>;
