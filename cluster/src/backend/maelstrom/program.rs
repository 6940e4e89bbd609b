//! Locates the program that all nodes run, and checks that the kernel can execute it.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::shell_path;
use paxosctl_engine::system::{Command, Description};

use crate::backend::common::programs::{find_program, search_path};
use crate::backend::external::StartError;

/// Number of bytes inspected at the start of a program.
const HEAD_BYTES: u64 = 4096;

/// Byte order marks of UTF-8 and UTF-16.
const BYTE_ORDER_MARKS: [&[u8]; 3] = [b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"];

/// Interpreter to suggest for a script, by file extension.
const INTERPRETERS: [(&str, &str); 9] = [
    ("sh", "/bin/sh"),
    ("bash", "/usr/bin/env bash"),
    ("rb", "/usr/bin/env ruby"),
    ("js", "/usr/bin/env node"),
    ("mjs", "/usr/bin/env node"),
    ("pl", "/usr/bin/env perl"),
    ("lua", "/usr/bin/env lua"),
    ("exs", "/usr/bin/env elixir"),
    ("jl", "/usr/bin/env julia"),
];

/// Extensions of source files that must be compiled first.
const SOURCE_EXTENSIONS: [&str; 8] = ["go", "rs", "c", "cpp", "java", "kt", "hs", "ts"];

/// A node's command line, with the program's full path.
pub fn argv(description: Option<&Description>) -> Result<Vec<OsString>, StartError> {
    let nothing = || StartError::Description("no program was given".into());
    let description = description.ok_or_else(nothing)?;
    let process = description.servers.start.first().ok_or_else(nothing)?;
    let Command(args) = &process.command;
    let (name, arguments) = args.split_first().ok_or_else(nothing)?;
    let program = match name.contains('/') {
        true => PathBuf::from(description.program(name)),
        false => find_program(name, &search_path()).ok_or_else(|| {
            let reason =
                format!("program `{name}` not found in PATH; for a local file, write ./{name}");
            StartError::Description(reason)
        })?,
    };
    let path = program.display();
    let reason = match program.metadata() {
        Err(error) => format!("cannot run {path}: {error}"),
        Ok(file) if file.is_dir() => format!("cannot run {path}: it is a directory"),
        Ok(_) if !crate::backend::common::programs::is_program(&program) => {
            format!(
                "cannot run {path}: it is not executable; to fix it: `chmod +x {}`",
                shell_path(&program)
            )
        }
        Ok(_) => {
            if let Some(reason) = diagnose_exec(&program) {
                let reason = format!("cannot run {path}: {reason}");
                return Err(StartError::Description(reason));
            }
            let arguments = arguments.iter().map(OsString::from);
            return Ok([program.into_os_string()]
                .into_iter()
                .chain(arguments)
                .collect());
        }
    };
    Err(StartError::Description(reason))
}

/// The reason that the kernel cannot execute a file that has execute permission, with a fix.
fn diagnose_exec(program: &Path) -> Option<String> {
    let mut beginning = Vec::new();
    // An executable that cannot be read is left to the kernel.
    let file = File::open(program).ok()?;
    file.take(HEAD_BYTES).read_to_end(&mut beginning).ok()?;
    if BYTE_ORDER_MARKS
        .iter()
        .any(|mark| beginning.starts_with(mark))
    {
        let reason = "it begins with a byte order mark, and must begin with `#!`: save it as UTF-8 without one";
        return Some(reason.to_owned());
    }
    let path = program.display();
    if beginning.starts_with(b"#!") {
        let first = beginning.split(|byte| *byte == b'\n').next()?;
        let reason =
            "its lines end in CR LF, and Linux takes the CR for a part of the interpreter's name";
        let help = format!("{reason}; to fix it: sed -i 's/\\r$//' {path}");
        return first.ends_with(b"\r").then_some(help);
    }
    // Binaries have NUL bytes near their start.
    if beginning.contains(&0) {
        return None;
    }
    let extension = program.extension().unwrap_or_default().to_string_lossy();
    if SOURCE_EXTENSIONS.contains(&&*extension) {
        let reason = "it is the source of a program; build it, and name the program that comes out";
        return Some(reason.to_owned());
    }
    let known = INTERPRETERS.iter().find(|(known, _)| *known == extension);
    let interpreter = known.map_or("/usr/bin/env python3", |(_, interpreter)| interpreter);
    Some(format!(
        "it has no shebang line; start it with `#!{interpreter}`"
    ))
}
