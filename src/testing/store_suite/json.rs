//! Compares snapshots in JSON regardless of order. Only the nesting is read, because the library
//! does not link a JSON parser.

use crate::types::digest::mix;

/// Hashes which bytes each string, array and object holds, and how they are nested. It ignores
/// every order, also within a string, so the order of an encoded `HashMap` cannot change it.
///
/// Returns None unless `text` is a series of JSON arrays or objects.
pub(super) fn unordered_digest(text: &[u8]) -> Option<u64> {
    // The sum of the innermost open value, and for each open value its last byte and the outer sum.
    let (mut sum, mut open) = (0_u64, Vec::new());
    let mut bytes = text.iter().copied();
    while let Some(byte) = bytes.next() {
        let item = match byte {
            b'[' | b'{' => {
                open.push((if byte == b'[' { b']' } else { b'}' }, std::mem::take(&mut sum)));
                continue;
            }
            b']' | b'}' => {
                let (_, outer) = open.pop().filter(|(end, _)| *end == byte)?;
                mix(byte.into(), std::mem::replace(&mut sum, outer))
            }
            _ if byte.is_ascii_whitespace() => continue,
            _ if open.is_empty() => return None,
            b'"' => mix(byte.into(), rest_of_string(&mut bytes)?),
            _ if b"0123456789+-.E,:truefalsn".contains(&byte) => mix(1, byte.into()),
            _ => return None,
        };
        sum = sum.wrapping_add(item);
    }
    open.is_empty().then_some(sum)
}

/// Hashes the bytes up to the closing quote, in any order.
fn rest_of_string(bytes: &mut impl Iterator<Item = u8>) -> Option<u64> {
    let mut sum = 0_u64;
    loop {
        let byte = match bytes.next()? {
            b'"' => return Some(sum),
            b'\\' => bytes.next()?,
            byte => byte,
        };
        sum = sum.wrapping_add(mix(1, byte.into()));
    }
}

#[cfg(test)]
mod tests {
    use super::unordered_digest;

    #[test]
    fn only_a_value_in_another_place_is_a_difference() {
        for (one, other, differ) in [
            (r#"{"a":[1,2],"b":null}"#, r#"{"b":null,"a":[2,1]}"#, false),
            (r#"["{\"]\":1,\"b\":2}"]"#, r#"["{\"b\":2,\"]\":1}"]"#, false),
            ("[1,true]\n[2,false]", "[2,false]\n[1,true]", false),
            ("[1,true]\n[2,false]", "[1,false]\n[2,true]", true),
            (r#"[[5,"a"],[6,"b"]]"#, r#"[[5,"b"],[6,"a"]]"#, true),
        ] {
            let [a, b] = [one, other].map(|text| unordered_digest(text.as_bytes()).expect(text));
            assert_eq!(a != b, differ, "{one} and {other}");
        }
    }

    #[test]
    fn other_formats_have_no_digest() {
        for text in ["1[]", "[\0]", "[}", "[[]", "[]]", "[\"]"] {
            assert_eq!(unordered_digest(text.as_bytes()), None, "{text}");
        }
    }
}
