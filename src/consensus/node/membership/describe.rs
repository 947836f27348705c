//! The record of a member after a change of its address, its metadata or its leader weight.

use bytes::Bytes;

use crate::consensus::node::conf_change::MAX_METADATA;
use crate::error::{Error, Result};
use crate::types::{Member, metadata};

/// The record `known` with this address and the metadata `new`. None leaves a value unchanged.
pub(super) fn updated(
    known: &Member,
    addr: Option<&String>,
    new: Option<&Bytes>,
) -> Result<Member> {
    let metadata = match new {
        Some(new) => checked(metadata::updated(known, new))?,
        None => known.metadata.clone(),
    };
    Ok(Member { addr: addr.unwrap_or(&known.addr).clone(), metadata, ..known.clone() })
}

pub(super) fn with_weight(known: &Member, weight: u32) -> Result<Member> {
    Ok(Member { metadata: checked(metadata::with_weight(known, weight))?, ..known.clone() })
}

/// The request was within the limit, but the merged metadata may not be: no node would apply it.
fn checked(merged: Result<Bytes, String>) -> Result<Bytes> {
    let merged = merged.map_err(Error::Membership)?;
    if merged.len() > MAX_METADATA {
        return Err(Error::Membership(format!(
            "the metadata of a member is at most {MAX_METADATA} bytes long, with its leader weight"
        )));
    }
    Ok(merged)
}
