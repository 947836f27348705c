//! The filter of a listing of groups.

/// Which groups `Cluster::groups` returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Selection {
    /// All, by kind and name.
    All,
    /// Those that are not healthy, by kind and name.
    Unhealthy,
    /// Those with a move in progress, by kind and name.
    Moving,
    /// Those with the most entries per second first. Each node counts its 50 busiest.
    Busiest,
}
