//! Recognizes a command that failed because a part of the test is missing, so that its exit code says nothing about the system.

use std::path::Path;

use paxosctl_engine::system::TestCommand;
use paxosctl_engine::under_test::ExitStatus;

/// The messages of Python and Node.js for a library that is not installed.
const MISSING_MODULE: [&str; 4] = [
    "ModuleNotFoundError: ",
    "python: No module named ",
    "python3: No module named ",
    "Error: Cannot find module ",
];
/// Lower-case fragments of the errors for a missing file.
const MISSING_FILE: [&str; 4] = ["no such file", "not found", "cannot open", "cannot find"];
/// The extensions of files that a load does not create.
const SCRIPT_EXTENSIONS: [&str; 7] = [".py", ".sh", ".js", ".ts", ".rb", ".pl", ".sql"];

/// Describes what is missing, according to the command's exit code and its `lines` of output. `here` is the description's directory.
pub(super) fn test_fault(
    command: &TestCommand,
    here: &Path,
    status: &ExitStatus,
    lines: &[&str],
) -> Option<String> {
    let words = || command.run.0.iter().flat_map(|arg| arg.split_whitespace());
    let is_reported = |file: &str| lines.iter().any(|line| lacks_file(line, file));
    let missing_file = words().find_map(|word| {
        let file = word.trim_start_matches("{here}/");
        let is_script = SCRIPT_EXTENSIONS.iter().any(|end| file.ends_with(end));
        if file.starts_with('/') || !is_reported(file) {
            None
        } else if !here.join(file).exists() {
            (is_script || file != word)
                .then(|| format!("there is no {file} beside the description"))
        } else {
            (file == word).then(|| {
                format!("commands do not run beside the description: write {{here}}/{word}")
            })
        }
    });
    let lacks_module = |line: &str| MISSING_MODULE.iter().any(|text| line.contains(text));
    let mut lines = lines.iter().copied();
    let missing_program = lines.find(|line| lacks_module(line) || lacks_program(line));
    let of_pytest = match status {
        _ if !words().any(|word| word.ends_with("pytest")) => None,
        ExitStatus::Code(4) => Some("pytest was called with wrong arguments"),
        ExitStatus::Code(5) => Some("pytest selected no tests"),
        _ => None,
    };
    missing_file.or_else(|| missing_program.or(of_pytest).map(str::to_owned))
}

/// Whether the line has the error for a missing file right before or after this name.
fn lacks_file(line: &str, file: &str) -> bool {
    let is_filler = |ch: char| !ch.is_alphabetic();
    line.split_once(file).is_some_and(|(before, after)| {
        let (before, after) = (
            before.to_lowercase(),
            after.to_lowercase().replace("errno", ""),
        );
        let (before, after) = (
            before.trim_end_matches(is_filler),
            after.trim_start_matches(is_filler),
        );
        let before = before.trim_end_matches(" or directory");
        (MISSING_FILE.iter()).any(|text| before.ends_with(text) || after.starts_with(text))
    })
}

/// Whether a shell says that it did not find a program, as it does in a pipeline without exiting with 127.
pub fn lacks_program(line: &str) -> bool {
    let is_number = |place: &str| place.trim_start_matches("line ").parse::<u32>().is_ok();
    match Vec::from_iter(line.split(": "))[..] {
        [_, place, _, "not found" | "command not found"] => is_number(place),
        ["sh" | "/bin/sh", _, "not found"] | [_, _, "command not found"] => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::system::{Command, CommandRole};

    use super::*;

    fn is_fault(command_line: &str, code: i32, output: &str) -> bool {
        let command = TestCommand {
            name: "check".to_owned(),
            role: CommandRole::Setup,
            run: Command(command_line.split(' ').map(str::to_owned).collect()),
            settings: Default::default(),
        };
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        test_fault(&command, here, &ExitStatus::Code(code), &[output]).is_some()
    }

    #[test]
    fn a_missing_part_of_the_test_is_its_fault() {
        assert!(is_fault("python3 -m pytest", 5, "no tests ran"));
        assert!(is_fault(
            "./check",
            1,
            "/app/check: 3: redis-clii: not found"
        ));
        assert!(is_fault(
            "sh -c x",
            1,
            "bash: line 1: jqq: command not found"
        ));
        assert!(is_fault("python3 inv.py", 2, "'inv.py': No such file"));
        assert!(is_fault("cat Cargo.toml", 1, "Cargo.toml: No such file"));
        assert!(is_fault(
            "./check",
            1,
            "ModuleNotFoundError: No module named 'x'"
        ));
    }

    #[test]
    fn missing_data_is_not() {
        assert!(!is_fault("python3 -m pytest", 1, "1 failed"));
        assert!(!is_fault("./check", 5, "order 5: not found"));
        assert!(!is_fault("./check", 1, "/orders/5: not found"));
        assert!(!is_fault("./check", 1, "/app/check: a17: not found"));
        assert!(!is_fault(
            "pytest Cargo.toml",
            1,
            "FAILED Cargo.toml::test_kept - order not found"
        ));
        assert!(!is_fault("cat result.txt", 1, "result.txt: No such file"));
        assert!(!is_fault("./check", 1, "warning: No module named ujson"));
    }
}
