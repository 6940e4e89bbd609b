//! Text helpers that all report formats share.

pub(crate) use paxosctl_text::{count, grouped, lines, time, timestamp};
pub use paxosctl_text::{escape_ci_commands, sanitize, truncate};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Lists names after `start`, as many as fit into `columns`, with `…` for the rest.
pub(crate) fn fit_list(start: &str, names: &[&str], columns: usize) -> String {
    let whole = format!("{start}{}", names.join(", "));
    if whole.width() <= columns {
        return whole;
    }
    let mut line = start.to_owned();
    for name in names {
        if line.width() + name.width() + ", …".width() > columns {
            break;
        }
        line.push_str(name);
        line.push_str(", ");
    }
    line + "…"
}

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
    fn names_are_listed_as_far_as_they_fit() {
        let names = ["agreement", "prefix", "reads"];
        assert_eq!(
            fit_list("3 hold: ", &names, 32),
            "3 hold: agreement, prefix, reads"
        );
        assert_eq!(
            fit_list("3 hold: ", &names, 31),
            "3 hold: agreement, prefix, …"
        );
        assert_eq!(fit_list("3 hold: ", &names, 27), "3 hold: agreement, …");
        assert_eq!(fit_list("3 hold: ", &names, 5), "3 hold: …");
    }

    #[test]
    fn texts_fit_into_columns() {
        assert_eq!(fit("世界 🎉", 7), "世界 🎉");
        assert_eq!(fit("世界 🎉", 6), "世界 …");
        assert_eq!(fit("a\nb", 4), "a\\nb");
    }
}
