//! Turns YAML syntax errors into diagnostics with hints.

use super::error::{Diagnostics, SourceSpan};
use super::raw::is_item_key;
use super::{confusables, delimiters};

/// The error message with which `yaml` rejects a tag.
pub(super) const TAGGED: &str = "tagged value";
/// The start of the error message with which `yaml` rejects a tree for its size.
pub(super) const TOO_LARGE: &str = "the file expands to more than the limit of";

/// Records the parser's error, whose message ends with its position, together with a hint.
pub(super) fn add_error(
    parser_message: &str,
    span: SourceSpan,
    lines: &[&str],
    errors: &mut Diagnostics,
) {
    // The carets show the position.
    let message = parser_message
        .split(" at line ")
        .next()
        .unwrap_or(parser_message);
    let message = message.rsplit(": ").next().unwrap_or(message);
    let context = ErrorContext::new(parser_message, span, lines);
    let message = match message {
        TAGGED => "YAML tags are not supported".to_owned(),
        _ if context.indentation().contains('\t') => "a tab in the indentation".to_owned(),
        other => format!("invalid YAML: {other}"),
    };
    if let Some((line, column)) = delimiters::open_quote(lines).filter(|(at, _)| *at < span.line) {
        // The parser took everything from there to the next quote as one string.
        let span = SourceSpan {
            line,
            column,
            ..span
        };
        let help = context.confusable_hint(lines[line - 1]);
        let help = help.unwrap_or_else(|| "add the closing quote on this line".to_owned());
        return errors.error_with_help(span, "unclosed quote", help);
    }
    errors.error_with_help(span, message, context.help());
}

/// The source text around an error.
struct ErrorContext<'a> {
    /// The parser's message.
    parser_message: &'a str,
    source: &'a str,
    /// The line's text before the error, and from the error on.
    before: &'a str,
    at: &'a str,
    above: &'a str,
}

impl<'a> ErrorContext<'a> {
    fn new(parser_message: &'a str, span: SourceSpan, lines: &[&'a str]) -> ErrorContext<'a> {
        let source = lines.get(span.line - 1).copied().unwrap_or_default();
        let (before, at) = match source.char_indices().nth(span.column - 1) {
            Some((byte, _)) => source.split_at(byte),
            None => (source, ""),
        };
        let above = lines.iter().take(span.line - 1).rev();
        let mut above = above.filter(|line| !line.trim().is_empty());
        ErrorContext {
            parser_message,
            source,
            before,
            at,
            above: above.next().copied().unwrap_or_default(),
        }
    }

    fn indentation(&self) -> &'a str {
        &self.source[..self.source.len() - self.source.trim_start().len()]
    }

    fn confusable_hint(&self, line: &str) -> Option<String> {
        let (actual, intended) = confusables::first_confusable(line)?;
        if intended == ' ' {
            let code = u32::from(actual);
            return Some(format!(
                "a non-ASCII space (U+{code:04X}) is on this line or the line above; retype it"
            ));
        }
        let help = format!("`{actual}` only looks like `{intended}`; type the ASCII character");
        Some(help)
    }

    /// The hint for a confusable space or dash before or after the key, on the error's line or the line above.
    fn confusable_structure_hint(&self) -> Option<String> {
        [self.source, self.above].into_iter().find_map(|line| {
            let first = line.trim_start_matches(' ').chars().next()?;
            let edges = std::iter::once(first).chain(confusables::after_key(line));
            self.confusable_hint(&edges.collect::<String>())
        })
    }

    fn help(&self) -> String {
        let parser_message = self.parser_message;
        let item = self.source.trim_start();
        let fixed = if self.indentation().contains('\t') {
            "YAML does not allow tabs for indentation; use spaces"
        } else if item.starts_with("```") {
            "remove the Markdown code fence"
        } else if let Some(help) = self.confusable_structure_hint() {
            return help;
        } else if item.starts_with('-') && !item.starts_with("- ") && item.contains(": ") {
            "put a space after the `-`"
        } else if parser_message.contains("mapping values are not allowed")
            || parser_message.contains("could not find expected ':'")
        {
            self.misplaced_key_hint()
        } else if let Some(help) = self.confusable_hint(self.source) {
            return help;
        } else if let Some(help) = self.needs_quotes() {
            return help;
        } else if parser_message.contains("expected '-' indicator") {
            "align the keys of an item with each other, indented past its `-`"
        } else if parser_message.contains("flow mapping")
            || parser_message.contains("flow sequence")
        {
            "is a `}`, a `]`, a comma or a closing quote missing here or on a line above?"
        } else if parser_message.contains("more than one document") {
            "a plan is one document; remove the `---` and what follows it"
        } else if parser_message.contains(TAGGED) {
            "plans do not use YAML tags (`!name`); quote the string"
        } else if parser_message.contains(TOO_LARGE) {
            "each alias `*name` counts as a copy of its anchor; remove the data that is not needed"
        } else if parser_message.contains("repetition limit") {
            "the alias `*name` expands to too much data; write part of it out, or remove it"
        } else if parser_message.contains("unknown anchor") {
            "`*name` is an alias for the anchor `&name`; quote a string that starts with `*`"
        } else if self.source.contains(['"', '\'']) {
            "check the quotes: each must be closed, and nothing may follow the closing quote"
        } else {
            "check the indentation and the `-` and `:` around here"
        };
        fixed.to_owned()
    }

    /// The hint for a key where none is allowed.
    fn misplaced_key_hint(&self) -> &'static str {
        let above = self.above.trim().trim_start_matches("- ");
        if self.before.contains(": ") {
            "quote a string that contains `: `: say: \"like: this\""
        } else if above.contains(": ") || above.ends_with(':') {
            "align this line with the other keys of its map"
        } else {
            "put a colon and a space after the key on the line above, as in at: 5s"
        }
    }

    /// The hint for an unquoted text that contains YAML syntax.
    fn needs_quotes(&self) -> Option<String> {
        let last_token =
            |text: &'a str| text.rsplit([' ', '{', '[', ',']).next().unwrap_or_default();
        let (last, first) = (
            last_token(self.before),
            self.at.chars().next().unwrap_or(' '),
        );
        if first == ':' && self.before.contains(": ") && is_item_key(last) {
            return Some(format!("put a comma before `{last}`"));
        }
        if self.before.ends_with('\'') && first.is_alphanumeric() {
            return Some(
                "put a string that contains an apostrophe in double quotes: \"it's\"".to_owned(),
            );
        }
        if self.before.ends_with('$') {
            return Some("plans have no variables; write the value".to_owned());
        }
        // A placeholder, as in `start: {here}/kv` or `{run: ./client {ip}}`.
        let is_in_text = |ch: char| ch.is_alphanumeric() || "/:.-_".contains(ch);
        if self.before.ends_with('}') && is_in_text(first) || last.is_empty() && first == '{' {
            let help = "quote a string that contains braces: start: \"./kv --listen {ip}:7000\"";
            return Some(help.to_owned());
        }
        let reserved = match last.chars().next() {
            Some(sign @ ('!' | '*' | '&')) => Some(sign),
            _ if self.before.trim_end().ends_with(']') && first.is_alphanumeric() => Some('['),
            _ if last.is_empty() => Some(first).filter(|sign| "@`%?:|>".contains(*sign)),
            _ => None,
        };
        if let Some(sign) = reserved {
            return Some(format!("quote a string that starts with `{sign}`"));
        }
        let is_text = first == ':' && self.before.contains(": ");
        is_text.then(|| "quote a string that contains `: `: say: \"like: this\"".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    /// The position and hint of the error in a plan with this traffic item, which starts on line 4.
    fn reported(item: &str) -> String {
        let text = format!(
            "version: 1\ncluster: {{servers: 3, clients: [ann]}}\ntraffic:\n{item}\n  - {{at: 2s, as: ann, say: \"b\"}}\n"
        );
        let errors = crate::plan::parse(Path::new("x.yaml"), &text).expect_err(item);
        assert_eq!(errors.errors.len(), 1, "{errors}");
        let error = &errors.errors[0];
        let help = error.help.as_deref().unwrap_or_default();
        format!("{}:{} {help}", error.line, error.column)
    }

    #[test]
    fn the_help_says_what_was_probably_meant() {
        for (item, help) in [
            (
                "  - {at: 1s, as: ann, say: @bob}",
                "4:28 quote a string that starts with `@`",
            ),
            (
                "  - {at: 1s, as: ann, say: *wow*}",
                "4:32 quote a string that starts with `*`",
            ),
            (
                "  - {at: 1s, as: ann, say: !wow}",
                "4:32 quote a string that starts with `!`",
            ),
            (
                "  - {at: 1s, as: ann, say: :)}",
                "4:28 quote a string that starts with `:`",
            ),
            (
                "  - {at: 1s, as: ann, say: [x] y}",
                "4:32 quote a string that starts with `[`",
            ),
            (
                "  - {at: 1s, as: ann, say: 'it's'}",
                "4:32 put a string that contains an apostrophe in double quotes: \"it's\"",
            ),
            (
                "  - {at: 1s, as: ann, say: so: x}",
                "4:30 quote a string that contains `: `: say: \"like: this\"",
            ),
            (
                "  - {at: 1s; as: ann, say: x}",
                "4:16 put a comma before `as`",
            ),
            (
                "  -{at: 1s, as: ann, say: x}",
                "4:15 put a space after the `-`",
            ),
            (
                "  - at 1s\n    as: ann",
                "5:7 put a colon and a space after the key on the line above, as in at: 5s",
            ),
            (
                "  - at: 1s\n     as: ann",
                "5:8 align this line with the other keys of its map",
            ),
            (
                "  - at: 1s\n  as: ann",
                "5:3 align the keys of an item with each other, indented past its `-`",
            ),
            (
                "  - {at: 1s, as: ann, say: \"x}",
                "4:28 add the closing quote on this line",
            ),
            (
                "  - {at: 1s, as: ann, say: \"x”}",
                "4:28 `”` only looks like `\"`; type the ASCII character",
            ),
            (
                "  - {at: 1s， as: ann, say: x}",
                "4:16 `，` only looks like `,`; type the ASCII character",
            ),
            (
                "  - {at: 1s, as: ann, say: “x”}",
                "4:28 type `\"` instead; if it is part of the text, put ASCII quotes around the text",
            ),
            (
                "  – at: 1s\n    as: ann",
                "5:7 `–` only looks like `-`; type the ASCII character",
            ),
            (
                "  - at:\u{a0}1s\n    as: ann",
                "5:7 a non-ASCII space (U+00A0) is on this line or the line above; retype it",
            ),
            ("```", "4:1 remove the Markdown code fence"),
        ] {
            assert_eq!(reported(item), help, "{item}");
        }
    }
    #[test]
    fn colon_without_a_space_is_reported() {
        let text = "version: 1\nname:x\ncluster: {servers: 3}\n";
        let errors = crate::plan::parse(Path::new("x.yaml"), text).expect_err("a wrong plan");
        let reported = errors.to_string();
        assert!(
            reported.contains("put a colon and a space after the key on the line above"),
            "{reported}"
        );
    }
}
