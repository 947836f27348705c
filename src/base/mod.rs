//! Small tools that every part uses. They import nothing from the rest of the crate.

#[cfg(any(feature = "client", feature = "groups"))]
pub(crate) mod client_wire;
#[cfg(any(feature = "tls", feature = "s3"))]
pub(crate) mod crypto;
pub(crate) mod internal;
#[cfg(feature = "cli")]
pub(crate) mod known;
pub(crate) mod large_buffer;
pub(crate) mod lock;
pub(crate) mod logger;
pub(crate) mod pb;
pub(crate) mod plural;
pub(crate) mod protocol;
pub(crate) mod rng;
pub(crate) mod shape;
pub(crate) mod system;
pub(crate) mod tasks;
pub(crate) mod text;
pub(crate) mod watch;
pub(crate) mod zoo;
