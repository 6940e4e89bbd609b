//! The form in which two failures of a check are compared.

use crate::backend::common::output_capture::without_escapes;

/// The last lines of output that are compared. Earlier ones may have been dropped.
const COMPARED_LINES: usize = 100;
/// The length of the shortest group of a UUID, which may consist of letters alone.
const MIN_HEX_DIGITS: usize = 4;

/// An exit status, an output and failed tests. Equality ignores the times, addresses and counts that differ between executions.
#[derive(Debug)]
pub(super) struct Symptom {
    status: String,
    /// The words of the output and of the failed tests.
    words: Vec<String>,
    last_line: String,
    /// Whether an earlier line has a number.
    has_progress_count: bool,
}

impl PartialEq for Symptom {
    fn eq(&self, other: &Symptom) -> bool {
        self.status == other.status && self.stable_words().eq(other.stable_words())
    }
}

impl Symptom {
    /// `None` for an empty output, which would make all silent failures alike.
    pub fn new(status: &str, output: &str, failed_tests: &[String]) -> Option<Symptom> {
        let output = without_escapes(output.as_bytes());
        let output = String::from_utf8_lossy(&output);
        let lines = output.lines().rev().filter(|line| !line.trim().is_empty());
        let lines = Vec::from_iter(lines.take(COMPARED_LINES));
        let texts = lines
            .iter()
            .copied()
            .chain(failed_tests.iter().map(String::as_str));
        let (last_line, earlier) = lines.split_first()?;
        Some(Symptom {
            status: status.to_owned(),
            words: texts
                .flat_map(str::split_whitespace)
                .map(str::to_owned)
                .collect(),
            last_line: (*last_line).to_owned(),
            has_progress_count: earlier.iter().any(|line| line.contains(char::is_numeric)),
        })
    }

    fn stable_words(&self) -> impl Iterator<Item = String> {
        self.words.iter().map(|word| without_numbers(word))
    }

    /// Whether this failure may use the load's files only to count them: it prints a number, and then ends exactly as a control
    /// without those files does, which prints all its words and more.
    pub fn may_only_count_files(&self, control: &Symptom) -> bool {
        let mut of_control = control.stable_words();
        let mut words = self.stable_words().filter(|word| !word.is_empty());
        self.has_progress_count
            && (&self.status, &self.last_line) == (&control.status, &control.last_line)
            && words.all(|word| of_control.any(|other| other == word))
    }

    /// Whether two executions of a control have this symptom, except for the words in which they differ from each other, such as the
    /// name of a temporary file.
    pub fn is_shown_by(&self, first: &Symptom, second: &Symptom) -> bool {
        let is_alike =
            |other: &Symptom| other.status == self.status && other.words.len() == self.words.len();
        let mut words = self.words.iter().zip(first.words.iter().zip(&second.words));
        is_alike(first)
            && is_alike(second)
            && words.all(|(own, (first, second))| {
                first != second || without_numbers(own) == without_numbers(first)
            })
    }
}

/// A text without its punctuation, and without the parts that vary between executions: numbers, times and IDs.
pub fn without_numbers(text: &str) -> String {
    let is_variable = |part: &str| {
        part.contains(char::is_numeric)
            || (part.len() >= MIN_HEX_DIGITS && part.chars().all(|ch| ch.is_ascii_hexdigit()))
    };
    let parts = text.split(|ch: char| !ch.is_alphanumeric());
    parts.filter(|part| !is_variable(part)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_that_varies_between_controls_may_differ() {
        let of = |output| Symptom::new("exit 1", output, &[]).expect("an output");
        let (first, second) = (of("tmp.kQz: missing"), of("tmp.W_t-r: missing"));
        assert!(of("tmp.pYg: missing").is_shown_by(&first, &second));
        assert!(
            of("tmp.pYg: missing").is_shown_by(&of("tmp.k3z: missing"), &of("tmp.7aQ: missing"))
        );
        assert!(!of("tmp.pYg: wrong").is_shown_by(&first, &second));
        assert!(!of("tmp.pYg: missing").is_shown_by(&first, &first));
    }

    #[test]
    fn only_a_count_before_the_same_error_calls_for_empty_files() {
        let of = |output| Symptom::new("exit 1", output, &[]).expect("an output");
        let control = of("sold: no such file\nchecking  tickets\nline 2: URL is unset");
        assert!(of("checking 7 tickets\nline 2: URL is unset").may_only_count_files(&control));
        for output in [
            "line 2: URL is unset",
            "checking 7 tickets\nline 3: URL is unset",
            "lost 7 tickets\nline 2: URL is unset",
        ] {
            assert!(!of(output).may_only_count_files(&control), "{output}");
        }
    }

    #[test]
    fn only_numbers_may_differ() {
        let of = |output| Symptom::new("exit 1", output, &[]);
        assert_eq!(
            of("=== 1 error in 9.5s ===\n<Conn at 0x7f3a>"),
            of("== 1 error in 12s ==\n\n<Conn at 0x7be0>\n")
        );
        assert_ne!(of("no such file\n1 error"), of("order lost\n1 error"));
        assert_ne!(of("lost"), Symptom::new("exit 2", "lost", &[]));
        assert_ne!(
            of("lost"),
            Symptom::new("exit 1", "lost", &["sum".to_owned()])
        );
        assert_eq!(of(" \n"), None);
    }
}
