//! Holds space in the destination for the bases that let a full one free itself (R59).

use prost::Message;

use crate::archive::destination::Objects;
use crate::archive::destination::directory::object_of;
use crate::archive::format::{Ledger, RESERVE};
use crate::error::Result;
use crate::types::digest::mix;

/// The size of each object of the reserve.
const PART: u64 = 256 << 10;
/// The most objects. A larger base needs the space of expired history.
const MAX_PARTS: u64 = 256;
/// This many ledgers may be written before a sweep deletes the older ones.
const LEDGERS: u64 = 4;

/// Writes what the reserve lacks for the largest base.
pub(super) async fn fill(objects: &Objects, ledger: &Ledger) -> Result<()> {
    let largest = ledger.bases().map(|base| base.size).max().unwrap_or(0);
    let wanted = largest.saturating_add(LEDGERS * ledger.encoded_len() as u64);
    let present = objects.list(RESERVE).await?;
    for number in 0..(wanted / PART + 2).min(MAX_PARTS) {
        if present.contains(&number.to_string()) {
            continue;
        }
        // A file system that compresses would hold no space for zeros.
        let words = Vec::from_iter((0..PART / 8).map(|word| mix(number, word).to_le_bytes()));
        objects.put(&format!("{RESERVE}/{number}"), vec![words.into_flattened().into()]).await?;
    }
    Ok(())
}

pub(super) async fn release(objects: &Objects) -> Result<()> {
    for name in objects.list(RESERVE).await? {
        if object_of(&name).parse::<u64>().is_ok() {
            objects.remove(&format!("{RESERVE}/{name}")).await?;
        }
    }
    Ok(())
}
