//! Decodes the files whose content is ASCII: secrets, certificates and keys.

/// The ASCII characters of a file in UTF-8, or in UTF-16 with a byte order mark.
///
/// Other characters and malformed bytes are dropped. They are no part of the content, and come from
/// comments, from pasting, or from the byte order marks of files that were joined.
///
/// # Errors
/// If an item would be lost because it is in another encoding. Each item begins with `start`.
pub(crate) fn decode(bytes: &[u8], start: &str) -> Result<String, &'static str> {
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);

    // Without its zero bytes, ASCII looks the same in every encoding.
    let items = String::from_utf8_lossy(bytes).replace('\0', "").matches(start).count();
    if text.matches(start).count() < items {
        return Err("the text mixes encodings, or is neither UTF-8 nor UTF-16 with a byte order \
            mark: save all of it as UTF-8");
    }
    Ok(text.chars().filter(|c| matches!(c, '\x01'..='\x7f')).collect())
}
