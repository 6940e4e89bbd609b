//! `logs` for an external system: prints its processes' output, sanitized for the terminal.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use paxosctl_text::sanitize;

use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::print;
use paxosctl_faults::ServerId;

/// Longer lines are truncated.
const MAX_LINE_BYTES: usize = 8 << 10;
/// Size of the read buffer.
const CHUNK_BYTES: usize = 256 << 10;
/// Polling interval with `--follow`.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The output files of the nodes' processes, each with its label: `s1`, `s1/redis`.
pub(super) fn files(nodes: &Path) -> Vec<(String, PathBuf)> {
    let entries = |dir: &Path| {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        // s2 comes before s10.
        paths.sort_by_cached_key(|path| {
            let server = path
                .file_name()
                .and_then(|name| name.to_str()?.parse::<ServerId>().ok());
            (server.is_none(), server, path.clone())
        });
        paths
    };
    let mut found = Vec::new();
    for node in entries(nodes) {
        let Some(name) = node.file_name().and_then(|name| name.to_str()) else {
            continue;
        };
        for file in entries(&node) {
            let is_log = file.extension().is_some_and(|is_log| is_log == "log");
            let process = file.file_stem().and_then(|stem| stem.to_str());
            let Some(process) = process.filter(|_| is_log && file.is_file()) else {
                continue;
            };
            let name = match process {
                "output" | "stderr" => name.to_owned(),
                process => format!("{name}/{process}"),
            };
            found.push((name, file));
        }
    }
    found
}

/// Prints the files, or the last `tail` lines of each, one after another; then, if `follow`, prints new output until Ctrl-C.
pub(super) fn show(
    files: Vec<(String, PathBuf)>,
    follow: bool,
    tail: Option<usize>,
) -> Result<(), Failure> {
    let interrupt = Interrupt::install()?;
    let widest = files.iter().map(|(name, _)| name.len()).max();
    let widest = widest.unwrap_or(0).max(9);
    let mut readers = Vec::new();
    for (name, path) in files {
        let failed = |error| Failure::file("read", &path, error);
        let mut file = File::open(&path).map_err(failed)?;
        if let Some(count) = tail {
            seek_to_last_lines(&mut file, count).map_err(failed)?;
        }
        let mut reader = OutputReader::new(file, format!("{name:<widest$}| "));
        while reader
            .forward_lines(&mut |text| print(text))
            .map_err(failed)??
        {
            interrupt.check()?;
        }
        if !follow {
            reader.finish(&mut |text| print(text))?;
        }
        readers.push((reader, path));
    }
    if !follow {
        return Ok(());
    }
    loop {
        thread::sleep(POLL_INTERVAL);
        interrupt.check()?;
        for (reader, path) in &mut readers {
            let seeked = reader.handle_truncation();
            seeked.map_err(|error| Failure::file("read", path, error))?;
            let passed = reader.forward_lines(&mut |text| print(text));
            passed.map_err(|error| Failure::file("read", path, error))??;
        }
    }
}

/// Positions `file` at the start of its last `count` lines, reading backwards from the end.
fn seek_to_last_lines(file: &mut (impl Read + Seek), count: usize) -> io::Result<()> {
    let length = file.seek(SeekFrom::End(0))?;
    if count == 0 {
        return Ok(());
    }
    let mut missing = count;
    // A newline in the last byte ends the last line, and starts none.
    let mut end = length.saturating_sub(1);
    while end > 0 {
        let start = end.saturating_sub(CHUNK_BYTES as u64);
        file.seek(SeekFrom::Start(start))?;
        let mut chunk = Vec::new();
        file.by_ref().take(end - start).read_to_end(&mut chunk)?;
        for newline in memchr::memrchr_iter(b'\n', &chunk) {
            missing -= 1;
            if missing == 0 {
                return file
                    .seek(SeekFrom::Start(start + newline as u64 + 1))
                    .map(drop);
            }
        }
        end = start;
    }
    file.rewind()
}

/// Reads another process's output file line by line, in bounded memory.
struct OutputReader<R> {
    file: R,
    label: String,
    /// The current incomplete line, up to the length limit.
    line: VecDeque<u8>,
    is_too_long: bool,
    chunk: Vec<u8>,
}

type PrintResult = Result<(), Failure>;

impl OutputReader<File> {
    /// Seeks to the end if the file has shrunk. An oversized file has its middle removed, which moves its newest part,
    /// so only later output is new.
    fn handle_truncation(&mut self) -> io::Result<()> {
        if self.file.stream_position()? > self.file.metadata()?.len() {
            self.file.seek(SeekFrom::End(0))?;
        }
        Ok(())
    }
}

impl<R: Read> OutputReader<R> {
    fn new(file: R, label: String) -> OutputReader<R> {
        OutputReader {
            file,
            label,
            line: VecDeque::new(),
            is_too_long: false,
            chunk: vec![0; CHUNK_BYTES],
        }
    }

    /// Forwards the next complete lines to `out`. Returns whether anything was read.
    fn forward_lines(
        &mut self,
        out: &mut impl FnMut(&str) -> PrintResult,
    ) -> io::Result<Result<bool, Failure>> {
        let mut chunk = std::mem::take(&mut self.chunk);
        let count = self.file.read(&mut chunk);
        let mut text = String::new();
        if let Ok(count) = count {
            for part in chunk[..count].split_inclusive(|&byte| byte == b'\n') {
                let is_end = part.ends_with(b"\n");
                let part = &part[..part.len() - usize::from(is_end)];
                let available = MAX_LINE_BYTES - self.line.len();
                self.is_too_long |= part.len() > available;
                self.line.extend(&part[..part.len().min(available)]);
                if is_end {
                    text += &self.take_line();
                }
            }
        }
        self.chunk = chunk;
        let count = count?;
        if text.is_empty() {
            return Ok(Ok(count > 0));
        }
        Ok(out(&text).map(|()| count > 0))
    }

    /// Forwards a final line that has no newline.
    fn finish(&mut self, out: &mut impl FnMut(&str) -> PrintResult) -> PrintResult {
        match self.line.is_empty() {
            true => Ok(()),
            false => out(&self.take_line()),
        }
    }

    /// Takes the buffered line, sanitized and labelled.
    fn take_line(&mut self) -> String {
        let line: Vec<u8> = self.line.drain(..).collect();
        let text = String::from_utf8_lossy(&line);
        let text = text.trim_end_matches('\r');
        // Tabs are harmless, and many logs have them.
        let parts: Vec<String> = text.split('\t').map(sanitize).collect();
        let more = match std::mem::take(&mut self.is_too_long) {
            true => "…",
            false => "",
        };
        format!("{}{}{more}\n", self.label, parts.join("\t"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(bytes: &[u8]) -> String {
        let mut text = String::new();
        let mut reader = OutputReader::new(bytes, "s1| ".into());
        let mut out = |more: &str| {
            text += more;
            Ok(())
        };
        while reader
            .forward_lines(&mut out)
            .expect("memory")
            .expect("taken")
        {}
        reader.finish(&mut out).expect("taken");
        text
    }

    #[test]
    fn output_is_sanitized_line_by_line() {
        assert_eq!(render(b""), "");
        assert_eq!(render(b"a\tb\r\n\nlast"), "s1| a\tb\ns1| \ns1| last\n");
        assert_eq!(render(b"\x1b[2J\xff\n"), "s1| \\u{1b}[2J\u{fffd}\n");
    }

    #[test]
    fn tail_starts_at_the_same_line_as_a_naive_split() {
        let long = format!("a\n{}\nb\n", "x".repeat(2 * CHUNK_BYTES));
        for text in ["", "\n", "a", "a\n", "a\nb", "a\n\nb\n\n", &long] {
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            for count in [0, 1, 2, 3, 4, usize::MAX] {
                let mut file = io::Cursor::new(text);
                seek_to_last_lines(&mut file, count).expect("memory");
                let rest = io::read_to_string(file).expect("memory");
                assert_eq!(rest, lines[lines.len().saturating_sub(count)..].concat());
            }
        }
    }

    #[test]
    fn overlong_line_is_truncated() {
        let mut bytes = vec![b'x'; 3 * CHUNK_BYTES];
        bytes.extend(b"\nnext\n");
        let text = render(&bytes);
        assert_eq!(
            text.len(),
            "s1| ".len() + MAX_LINE_BYTES + "…\ns1| next\n".len()
        );
        assert!(text.ends_with("x…\ns1| next\n"));
    }
}
