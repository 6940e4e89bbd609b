//! Finds brackets that nest too deeply, quotes that are left open, and Unicode line separators.
//!
//! The YAML parser reads a whole document before it reports anything, and slows down with the depth of its brackets. The
//! limit must therefore be checked first, by an approximate scan that skips strings, comments and block scalars.

/// Maximum bracket nesting. More is surely a mistake.
pub(super) const MAX_DEPTH: usize = 64;

/// One-based line and column of the first bracket that nests too deeply.
pub(super) fn too_deep(lines: &[&str]) -> Option<(usize, usize)> {
    let mut scanner = Scanner::default();
    let mut numbered = lines.iter().zip(1..);
    numbered.find_map(|(line, number)| Some((number, scanner.scan_line(line).err()?)))
}

/// One-based line and column of the first quote that is not closed on its line. Not an error by itself, since a string
/// may span lines.
pub(super) fn open_quote(lines: &[&str]) -> Option<(usize, usize)> {
    let mut scanner = Scanner::default();
    lines.iter().zip(1..).find_map(|(line, number)| {
        scanner.scan_line(line).ok()?;
        scanner.quote.map(|(_, column)| (number, column))
    })
}

/// The first character at which only the YAML parser ends a line, after its one-based line and column. The parser's
/// later positions would not match `lines`, from which the spelling of numbers is read.
pub(super) fn unicode_line_separator(lines: &[&str]) -> Option<(usize, usize, char)> {
    lines.iter().zip(1..).find_map(|(line, number)| {
        let mut columns = line.chars().zip(1..);
        let (separator, column) =
            columns.find(|(ch, _)| matches!(ch, '\u{85}' | '\u{2028}' | '\u{2029}'))?;
        Some((number, column, separator))
    })
}

#[derive(Default)]
struct Scanner {
    /// The open quote and its column.
    quote: Option<(char, usize)>,
    /// Number of open brackets.
    depth: usize,
    block_scalar: BlockScalar,
}

/// State of a block scalar, which follows `|` or `>`.
#[derive(Default, Clone, Copy)]
enum BlockScalar {
    #[default]
    No,
    /// The block begins on the next line, if that is indented further than this.
    Below(usize),
    /// The block continues while lines have at least this indentation.
    From(usize),
}

impl Scanner {
    /// An error is the column of a bracket that nests too deeply.
    fn scan_line(&mut self, line: &str) -> Result<(), usize> {
        let indentation = line.len() - line.trim_start_matches(' ').len();
        if indentation == line.len() || self.in_block_scalar(indentation) {
            return Ok(());
        }
        // Most indicators have their meaning only where a key, a value or an item begins.
        let mut starts_node = self.quote.is_none();
        let mut previous = ' ';
        let mut chars = line.chars().zip(1..).peekable();
        while let Some((ch, column)) = chars.next() {
            let next = chars.peek().map_or(' ', |(next, _)| *next);
            let in_brackets = self.depth > 0;
            match (self.quote.map(|(quote, _)| quote), ch, next) {
                (Some('"'), '\\', _) | (Some('\''), '\'', '\'') => _ = chars.next(),
                (Some(quote), ..) if ch == quote => (self.quote, starts_node) = (None, false),
                (Some(_), ..) | (_, ' ' | '\t', _) | (_, '-' | '?', ' ' | '-') => {}
                (_, '#', _) if matches!(previous, ' ' | '\t') => break,
                (_, '"' | '\'', _) if starts_node => self.quote = Some((ch, column)),
                (_, '[' | '{', _) if self.depth == MAX_DEPTH => return Err(column),
                (_, '[' | '{', _) if starts_node || in_brackets => {
                    (self.depth, starts_node) = (self.depth + 1, true);
                }
                (_, ']' | '}', _) if in_brackets => {
                    (self.depth, starts_node) = (self.depth - 1, false);
                }
                (_, ',', _) if in_brackets => starts_node = true,
                (_, ':', ' ' | '\t') => starts_node = true,
                // As in JSON, no space need follow a quoted key.
                (_, ':', _) if in_brackets && previous == '"' => starts_node = true,
                // An anchor or a tag precedes its node.
                (_, '&' | '!', _) if starts_node => {
                    while chars.next_if(|(ch, _)| !" \t,[]{}".contains(*ch)).is_some() {}
                }
                (_, '|' | '>', _) if starts_node && !in_brackets => {
                    self.block_scalar = BlockScalar::Below(indentation);
                    break;
                }
                _ => starts_node = false,
            }
            previous = ch;
        }
        Ok(())
    }

    /// Whether a line with this indentation belongs to a block scalar.
    fn in_block_scalar(&mut self, indentation: usize) -> bool {
        self.block_scalar = match self.block_scalar {
            BlockScalar::Below(indent) if indentation > indent => BlockScalar::From(indentation),
            BlockScalar::From(indent) if indentation >= indent => BlockScalar::From(indent),
            _ => BlockScalar::No,
        };
        matches!(self.block_scalar, BlockScalar::From(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deep_nesting_is_found_with_its_position() {
        for start in ["b: ", "- - ", "--- ", "b: &c !d ", "'it''s': ", "it's: "] {
            let deep = |depth: usize| too_deep(&["a: 1", &(start.to_owned() + &"[".repeat(depth))]);
            assert_eq!(deep(MAX_DEPTH), None);
            assert_eq!(deep(100_000), Some((2, start.len() + MAX_DEPTH + 1)));
        }
        assert_eq!(too_deep(&["[ \"]\", # ]"; 99]), Some((MAX_DEPTH + 1, 1)));
    }

    #[test]
    fn brackets_in_text_do_not_count() {
        for text in [
            "a: [{}, []]",
            "a: \"\\\"@\"",
            "a: 'it''s\n  @'",
            "{\"a\":\"@\"}",
            "a: x@ # : @",
            "a: |\n  @\n\n  '@\nb: c",
        ] {
            let text = text.replace('@', &"[".repeat(999));
            assert_eq!(too_deep(&Vec::from_iter(text.lines())), None, "{text}");
        }
    }
}
