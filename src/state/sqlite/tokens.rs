//! Splits SQL into tokens and statements. SQLite offers neither without compiling the text.
//!
//! It never decides whether SQL is valid. The statements of a migration depend on it, so its results
//! must not change from one release to the next.

use std::borrow::Cow;
use std::ops::Range;

/// A word, a number, a quoted text, or one other character.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    /// Its offset in the SQL, in bytes.
    pub(super) start: usize,
}

impl<'a> Token<'a> {
    pub(super) fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Whether it is this keyword or sign.
    pub(super) fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    /// The name or the string without its quotes.
    pub(super) fn unquoted(&self) -> Cow<'a, str> {
        let inner = self.text.get(1..self.text.len().saturating_sub(1)).unwrap_or_default();
        match self.text.get(..1) {
            Some("[") => inner.into(),
            Some(quote @ ("'" | "\"" | "`")) => inner.replace(&quote.repeat(2), quote).into(),
            _ => self.text.into(),
        }
    }

    /// The name without its quotes, in lower case.
    pub(super) fn lower_name(&self) -> String {
        self.unquoted().to_ascii_lowercase()
    }

    /// Whether it is this name, with or without quotes.
    pub(super) fn names(&self, name: &str) -> bool {
        self.unquoted().eq_ignore_ascii_case(name)
    }

    /// The form in which tokens are compared. Line ends may change with a checkout, and the case of
    /// a word with a formatter.
    pub(super) fn meaning(&self) -> String {
        if self.text.starts_with(['\'', '"']) {
            self.text.replace("\r\n", "\n")
        } else {
            self.text.to_ascii_lowercase()
        }
    }
}

/// The tokens, without spaces, comments and byte order marks.
pub(super) fn of(sql: &str) -> impl Iterator<Item = Token<'_>> {
    let mut rest = sql;
    std::iter::from_fn(move || {
        rest = skip_spaces(rest);
        let is_word = |c: char| c.is_ascii_alphanumeric() || "_$".contains(c) || !c.is_ascii();
        let mut chars = rest.chars();
        // `tail` is the text after this token.
        let tail = match chars.next()? {
            '[' => after(rest, "]"),
            quote @ ('\'' | '"' | '`') => {
                // A doubled quote continues the text.
                let mut tail = rest;
                while let Some(inner) = tail.strip_prefix(quote) {
                    tail = inner.split_once(quote).map_or("", |(_, tail)| tail);
                }
                tail
            }
            first if is_word(first) => rest.trim_start_matches(is_word),
            _ => chars.as_str(),
        };

        let start = sql.len() - rest.len();
        let end = sql.len() - tail.len();
        rest = tail;
        Some(Token { text: sql.get(start..end)?, start })
    })
}

fn skip_spaces(mut sql: &str) -> &str {
    loop {
        sql = sql.trim_start_matches(|c: char| c.is_ascii_whitespace() || c == '\u{feff}');
        sql = match sql.split_at_checked(2) {
            Some(("--", comment)) => after(comment, "\n"),
            Some(("/*", comment)) => after(comment, "*/"),
            _ => return sql,
        };
    }
}

/// The text after the first `end`. It is empty if there is no `end`, as in an unclosed comment.
fn after<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or("", |(_, rest)| rest)
}

/// The statements without their last semicolon, each with its offset.
pub(super) fn statements(sql: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut tokens = of(sql);
    std::iter::from_fn(move || {
        let first = tokens.find(|token| !token.is(";"))?;
        let kind = of(sql.get(first.end()..)?).find(|t| !t.is("temp") && !t.is("temporary"));
        let is_trigger = first.is("create") && kind.is_some_and(|kind| kind.is("trigger"));

        // The body of a trigger has semicolons of its own, so only `; END ;` ends a trigger.
        let mut previous = first;
        let mut last = first;
        let mut end = sql.len();
        for token in tokens.by_ref() {
            if token.is(";") && (!is_trigger || (previous.is(";") && last.is("end"))) {
                end = token.start;
                break;
            }
            previous = last;
            last = token;
        }
        Some((first.start, sql.get(first.start..end)?))
    })
}

/// The table of an `ALTER TABLE`, and the tokens after it. None for any other statement.
pub(super) fn alteration(statement: &str) -> Option<(Token<'_>, Vec<Token<'_>>)> {
    let mut tokens = of(statement);
    tokens.next().filter(|verb| verb.is("alter"))?;
    match tokens.skip(1).collect::<Vec<_>>().as_slice() {
        [_schema, dot, table, change @ ..] if dot.is(".") => Some((*table, change.to_vec())),
        [table, change @ ..] => Some((*table, change.to_vec())),
        [] => None,
    }
}

/// The line of this offset, from 1.
pub(super) fn line(sql: &str, offset: usize) -> usize {
    1 + sql.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

/// The offsets at which two texts first differ in more than their layout and their comments.
pub(super) fn difference(a: &str, b: &str) -> Option<(usize, usize)> {
    if a == b {
        return None;
    }
    let [mut left, mut right] = [a, b].map(|sql| of(sql).filter(|token| !token.is(";")));
    loop {
        match (left.next(), right.next()) {
            (None, None) => return None,
            (Some(x), Some(y)) if x.text == y.text || x.meaning() == y.meaning() => {}
            (x, y) => {
                return Some((x.map_or(a.len(), |x| x.start), y.map_or(b.len(), |y| y.start)));
            }
        }
    }
}

/// Each place where `word` stands before an opening parenthesis, up to the closing one.
pub(super) fn calls(sql: &str, is_word: impl Fn(&Token<'_>) -> bool) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    // For each open parenthesis, the word before it if that word matches.
    let mut open = Vec::new();
    let mut previous = None::<Token<'_>>;
    for token in of(sql) {
        if token.is("(") {
            open.push(previous.filter(&is_word));
        } else if token.is(")") {
            found.extend(open.pop().flatten().map(|word| word.start..token.end()));
        }
        previous = Some(token);
    }
    found
}

/// The clauses `AS (..)` of the generated columns in a `CREATE TABLE`.
pub(super) fn generated(sql: &str) -> Vec<Range<usize>> {
    calls(sql, |word| word.is("as"))
}
