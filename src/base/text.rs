//! Makes foreign text safe to show in a log, a health report or a terminal.

/// A longer text is cut, in characters. The cut one is shorter by a margin, so that a message which
/// quotes it is not cut again.
const MAX_CHARS: usize = 2000;
/// How much of a cut text stays at each end. An error often ends with its cause.
const KEPT_CHARS: usize = 700;

/// Quotes a name for a POSIX shell. Operators paste remedies, and a name may come from any client.
pub fn quoted(name: &str) -> String {
    let is_safe = name.chars().all(|c| c.is_ascii_alphanumeric() || "/-_.".contains(c));
    if is_safe { name.to_owned() } else { format!("'{}'", name.replace('\'', r"'\''")) }
}

/// Escapes control characters, and those that break a line or reorder the text around them.
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        let changes_layout = matches!(
            c,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        );
        if c.is_control() || changes_layout {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// An error or a panic of the program as one line of bounded length. It may quote a caller's input.
pub(crate) fn one_line(text: &str) -> String {
    let line = escaped(text);
    let count = line.chars().count();
    if count <= MAX_CHARS {
        return line;
    }

    let head = String::from_iter(line.chars().take(KEPT_CHARS));
    let tail = String::from_iter(line.chars().skip(count - KEPT_CHARS));
    format!("{head} [{} characters left out] {tail}", count - 2 * KEPT_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_changes_the_layout_is_escaped() {
        let forged = "a\r\nb\u{1b}[2J\u{85}\u{202e}c\u{2028}";
        assert_eq!(escaped(forged), r"a\r\nb\u{1b}[2J\u{85}\u{202e}c\u{2028}");
        let ordinary = "C:\\data \"é\" 名前 שלום 👩\u{200d}💻";
        assert_eq!(escaped(ordinary), ordinary);
    }

    #[test]
    fn a_long_text_keeps_both_ends_and_is_cut_only_once() {
        let line = one_line(&format!("begin {} end", "é".repeat(5000)));
        assert!(line.starts_with("begin é") && line.ends_with("é end"), "{line}");
        assert!(line.contains(" [3610 characters left out] "), "{line}");
        let quoted = format!("restore failed: {line}");
        assert_eq!(one_line(&quoted), quoted);
    }
}
