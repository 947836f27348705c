//! Tasks on the leaders of groups.
