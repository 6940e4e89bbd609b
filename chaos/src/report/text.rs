//! Text helpers that all report formats share.

pub use paxosctl_text::{count, grouped, lines, time, timestamp};
pub use paxosctl_text::{escape_ci_commands, sanitize, truncate};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Sanitizes text as [`sanitize`] does and truncates it to `columns` with `…`.
pub fn fit(text: &str, columns: usize) -> String {
    let text = sanitize(text);
    if text.width() <= columns {
        return text;
    }
    let mut used = 1;
    let prefix = text.chars().take_while(|c| {
        used += c.width().unwrap_or(0);
        used <= columns
    });
    prefix.chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_fit_into_columns() {
        assert_eq!(fit("世界 🎉", 7), "世界 🎉");
        assert_eq!(fit("世界 🎉", 6), "世界 …");
        assert_eq!(fit("a\nb", 4), "a\\nb");
    }
}
