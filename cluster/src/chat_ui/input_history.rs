//! Input history that persists across chat sessions.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use crate::private_fs;

/// First line of a file in which newlines within entries are escaped.
const V2_HEADER: &str = "#V2";
/// Number of most recent lines kept when the file is compacted.
const MAX_LINES: usize = 1000;

/// Loads the history, oldest line first. Returns nothing if the file cannot be read.
pub fn load(file: &Path) -> Vec<String> {
    let bytes = fs::read(file).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let has_escapes = text.lines().next() == Some(V2_HEADER);
    let lines = text.lines().skip(usize::from(has_escapes));
    let lines = lines.filter(|line| !line.is_empty());
    let mut lines: Vec<String> = match has_escapes {
        true => lines.map(unescaped).collect(),
        false => lines.map(str::to_owned).collect(),
    };
    if !has_escapes || lines.len() > 2 * MAX_LINES {
        lines.drain(..lines.len().saturating_sub(MAX_LINES));
        let all = lines.iter().map(|line| escaped(line));
        // Ignore write errors: they only shorten the next session's history.
        let _ = private_fs::write(file, format!("{V2_HEADER}\n{}", all.collect::<String>()));
    }
    lines
}

/// Appends a line to a file that [`load`] has prepared.
///
/// # Errors
/// The file cannot be written.
pub fn add(file: &Path, line: &str) -> io::Result<()> {
    let mut file = private_fs::options().append(true).open(file)?;
    file.write_all(escaped(line).as_bytes())
}

fn escaped(line: &str) -> String {
    line.replace('\\', r"\\").replace('\n', r"\n") + "\n"
}

fn unescaped(line: &str) -> String {
    let mut text = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match (character, characters.clone().next()) {
            ('\\', Some('n')) => text.push('\n'),
            ('\\', Some('\\')) => text.push('\\'),
            _ => {
                text.push(character);
                continue;
            }
        }
        characters.next();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_round_trip() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("typed");
        assert_eq!(load(&file), [""; 0]);
        let lines = ["hello", r"C:\new \\ \", "two\nrows"];
        for line in lines {
            add(&file, line).expect("written");
        }
        assert_eq!(load(&file), lines);
        // A file written by an earlier version.
        fs::write(&file, "#V2\none\\ntwo\nthree\n").expect("written");
        assert_eq!(load(&file), ["one\ntwo", "three"]);
    }

    #[test]
    fn the_file_does_not_grow_for_ever() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("typed");
        let lines: String = (0..3000).map(|number| format!("{number}\n")).collect();
        fs::write(&file, lines).expect("written");
        let loaded = load(&file);
        assert_eq!((loaded.len(), loaded[0].as_str()), (MAX_LINES, "2000"));
        assert_eq!(load(&file), loaded);
    }
}
