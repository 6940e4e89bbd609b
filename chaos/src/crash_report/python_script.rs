//! Decides from the `try` statements of a Python script whether it has caught an exception at its top level.
//!
//! `traceback.print_exc(); sys.exit(1)` gives the output and the exit code of an uncaught exception, and the interpreter cannot be
//! asked without changing the server. The script is therefore the only evidence.

/// The exceptions that `except Exception` lets pass.
const BASE_EXCEPTIONS: [&str; 3] = ["BaseExceptionGroup", "CancelledError", "GeneratorExit"];
/// The names by which the standard library prints the current exception.
const PRINTERS: [&str; 4] = ["exception", "exc_info", "print_exc", "traceback"];
const MIN_MESSAGE_LENGTH: usize = 4;

/// What a script does with an exception. Of several enclosing blocks, the greatest value applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Handling {
    /// No `except` or `with` encloses the statement.
    Uncaught,
    /// The script shows neither that it was caught nor that it was not.
    Unknown,
    /// A clause that prints tracebacks may have caught it.
    MaybeLogged,
    /// A clause catches it, and raises nothing.
    Caught,
}

/// A statement at the top level of a script, at which a traceback begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub file: String,
    pub(super) line: usize,
    pub(super) source: String,
    /// The class and the message of the traceback's exception.
    pub(super) exception: String,
    /// The line of output above the traceback, where `logging.exception` puts its message.
    pub(super) line_above: String,
}

impl Frame {
    /// Whether an interpreter with these arguments, given without their directories, runs the script.
    pub fn is_run_by(&self, arguments: &[String]) -> bool {
        let name = self.file.rsplit('/').next().unwrap_or_default();
        let name = if name == "<string>" { "-c" } else { name };
        arguments.iter().any(|argument| argument == name)
    }

    pub fn handling(&self, script: &str) -> Handling {
        let lines = Vec::from_iter(script.lines());
        let own = self.line.wrapping_sub(1);
        if lines.get(own).is_none_or(|line| line.trim() != self.source) {
            return Handling::Unknown;
        }
        let (mut handling, mut depth) = (Handling::Uncaught, usize::MAX);
        for (index, line) in lines[..=own].iter().enumerate().rev() {
            let text = line.trim_start();
            if starts_statement(line) && indentation(line) < depth {
                depth = indentation(line);
                if text.starts_with("try:") {
                    handling = handling.max(self.handling_by_try(&lines[index + 1..], depth));
                } else if text.starts_with("with ") {
                    handling = handling.max(Handling::Unknown);
                }
            }
        }
        handling
    }

    /// `lines` follow a `try:` with this indentation.
    fn handling_by_try(&self, lines: &[&str], depth: usize) -> Handling {
        let mut handling = Handling::Uncaught;
        for clause in except_clauses(lines, depth) {
            let (header, body) = clause.split_once(':').unwrap_or_default();
            let classes = Vec::from_iter(words(header).take_while(|word| *word != "as"));
            let body = body.replace("raise SystemExit", "exit");
            let has = |name: &str| words(&body).any(|word| word == name);
            let is_match = classes.is_empty() || classes.iter().any(|name| self.is_instance(name));
            let always_raises = has("raise") && !has("exit") && !has("_exit");
            let prints = PRINTERS.into_iter().any(has) && !always_raises;
            let has_logged = prints && messages(&body).any(|text| self.line_above.contains(text));
            handling = handling.max(if (is_match && !has("raise")) || has_logged {
                Handling::Caught
            } else if classes == ["KeyboardInterrupt"] {
                Handling::Uncaught
            } else if prints {
                Handling::MaybeLogged
            } else {
                Handling::Unknown
            });
            if is_match {
                break;
            }
        }
        handling
    }

    /// Whether the traceback shows that the exception belongs to this class. It names no base classes.
    fn is_instance(&self, class: &str) -> bool {
        let (path, message) = (self.exception.split_once(':')).unwrap_or((&self.exception, ""));
        let own = path.rsplit('.').next().unwrap_or_default();
        match class {
            "BaseException" => true,
            "Exception" => !BASE_EXCEPTIONS.contains(&own),
            "OSError" if message.starts_with(" [Errno ") => true,
            _ => class == own,
        }
    }
}

/// The text after each `except` of a `try:` with this indentation, given the lines that follow it.
fn except_clauses(lines: &[&str], depth: usize) -> Vec<String> {
    let mut clauses: Vec<String> = Vec::new();
    for line in lines {
        let mut code = line.split('#').next().unwrap_or_default().trim_start();
        if starts_statement(line) && indentation(line) <= depth {
            match code.strip_prefix("except") {
                Some(rest) if indentation(line) == depth => code = rest,
                _ => break,
            }
            clauses.push(String::new());
        }
        if let Some(clause) = clauses.last_mut() {
            clause.extend([code, "\n"]);
        }
    }
    clauses
}

/// The parts of the string literals in `code` that no formatting changes, if they are long enough to be recognized.
fn messages(code: &str) -> impl Iterator<Item = &str> {
    let literals = code.split(['"', '\'']).skip(1).step_by(2);
    let starts = literals.filter_map(|literal| literal.split(['%', '{']).next());
    starts.filter(|start| start.trim().len() >= MIN_MESSAGE_LENGTH)
}

fn starts_statement(line: &str) -> bool {
    line.trim_start().starts_with(|ch| !"#)".contains(ch))
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|ch: char| !ch.is_alphanumeric() && ch != '_')
        .filter(|word| !word.is_empty())
}
