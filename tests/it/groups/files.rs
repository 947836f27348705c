//! The files of groups.
