//! Short sequences of system calls, which run unchanged on real ext4 and on the breakable disk.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::fcntl::posix_fallocate;

use Call::*;

#[derive(Debug, Clone, Copy)]
pub enum Call {
    /// `open` with `O_CREAT | O_TRUNC`.
    Create(&'static str),
    /// At an offset, with a length. Each write has a letter of its own, from `b` on.
    Write(&'static str, u64, usize),
    Truncate(&'static str, u64),
    Allocate(&'static str, i64),
    Close(&'static str),
    Rename(&'static str, &'static str),
    Unlink(&'static str),
    Fsync(&'static str),
    Fdatasync(&'static str),
    SyncDirectory,
}

/// The durable files at the start, with their lengths and filled with `a`; and the calls.
pub type Sequence = (&'static [(&'static str, usize)], &'static [Call]);

/// Replaces a file without syncing its contents.
pub const REPLACE: Sequence = (
    &[("f", 100)],
    &[
        Create("t"),
        Write("t", 0, 5000),
        Rename("t", "f"),
        SyncDirectory,
    ],
);

#[rustfmt::skip]
pub const SEQUENCES: &[Sequence] = &[
    (&[("f", 100)], &[Write("f", 100, 100)]),
    (&[("f", 100)], &[Write("f", 100, 9000)]),
    (&[("f", 100)], &[Write("f", 100, 9000), Fdatasync("f")]),
    (&[("f", 4096)], &[Write("f", 4096, 4096), Write("f", 8192, 4096)]),
    (&[("f", 0)], &[Write("f", 0, 512), Write("f", 512, 4108), Write("f", 0, 4)]),
    (&[("f", 12288)], &[Write("f", 0, 12288)]),
    (&[("f", 12288)], &[Write("f", 0, 4096), Write("f", 8192, 4096), Fsync("f")]),
    (&[("f", 8192)], &[Write("f", 0, 4096), Write("f", 8192, 4096)]),
    REPLACE,
    (&[], &[Create("t"), Write("t", 0, 100), Rename("t", "f")]),
    (&[("f", 5000)], &[Create("f"), Write("f", 0, 6000), Close("f")]),
    (&[("f", 0)], &[Allocate("f", 12288), Write("f", 0, 8192), Fdatasync("f")]),
    (&[], &[Create("f"), Write("f", 0, 100), Fsync("f"), Create("g")]),
    (&[("f", 100)], &[Create("g"), Write("g", 0, 100), Unlink("f")]),
    (&[("f", 100)], &[Rename("f", "g"), Write("g", 0, 100), Fdatasync("g")]),
    (&[("f", 4096), ("g", 100)], &[Write("f", 4096, 4096), Write("g", 100, 100), Fdatasync("g")]),
    (&[("f", 6000)], &[Truncate("f", 100)]),
    (&[("f", 6000)], &[Truncate("f", 100), Write("f", 100, 100)]),
    (&[("f", 100)], &[Truncate("f", 8192), Write("f", 4096, 100)]),
    (&[("f", 100), ("g", 100)], &[Write("f", 0, 100), Fsync("f"), Unlink("g")]),
];

/// Leaves only the initial files of a sequence in the directory.
pub fn prepare(dir: &Path, (files, _): Sequence) {
    for entry in fs::read_dir(dir).expect("a directory") {
        fs::remove_file(entry.expect("an entry").path()).expect("removed");
    }
    for (name, length) in files {
        fs::write(dir.join(name), vec![b'a'; *length]).expect("written");
    }
}

/// Makes calls in a directory. Files stay open unless a call closes them.
pub struct Caller {
    dir: PathBuf,
    open: BTreeMap<&'static str, File>,
    fill_byte: u8,
}

impl Caller {
    pub fn new(dir: &Path) -> Caller {
        Caller {
            dir: dir.to_owned(),
            open: BTreeMap::new(),
            fill_byte: b'a',
        }
    }

    fn file(&mut self, name: &'static str) -> &File {
        let open = || File::options().write(true).open(self.dir.join(name));
        let entry = self.open.entry(name);
        entry.or_insert_with(|| open().expect("open"))
    }

    pub fn call(&mut self, call: Call) {
        let done = match call {
            Create(name) => {
                File::create(self.dir.join(name)).map(|file| drop(self.open.insert(name, file)))
            }
            Write(name, offset, length) => {
                self.fill_byte += 1;
                let bytes = vec![self.fill_byte; length];
                self.file(name).write_all_at(&bytes, offset)
            }
            Truncate(name, length) => self.file(name).set_len(length),
            Allocate(name, length) => {
                posix_fallocate(self.file(name), 0, length).map_err(Into::into)
            }
            Close(name) => {
                self.open.remove(name);
                Ok(())
            }
            Rename(from, to) => fs::rename(self.dir.join(from), self.dir.join(to)),
            Unlink(name) => fs::remove_file(self.dir.join(name)),
            Fsync(name) => self.file(name).sync_all(),
            Fdatasync(name) => self.file(name).sync_data(),
            SyncDirectory => File::open(&self.dir).and_then(|dir| dir.sync_all()),
        };
        done.unwrap_or_else(|error| panic!("{call:?}: {error}"));
    }
}

/// The files of a directory, run-length encoded: `f[a100 _3996]` has 100 times `a`, and then zeros.
pub fn show(dir: &Path) -> String {
    let entries = fs::read_dir(dir).expect("a directory");
    let files = entries.map(|entry| {
        let entry = entry.expect("an entry");
        let bytes = fs::read(entry.path()).expect("read");
        let runs = bytes.chunk_by(u8::eq).map(|run| match run[0] {
            0 => format!("_{}", run.len()),
            letter => format!("{}{}", letter as char, run.len()),
        });
        let runs: Vec<String> = runs.collect();
        format!("{}[{}]", entry.file_name().display(), runs.join(" "))
    });
    let mut files: Vec<String> = files.collect();
    files.sort();
    files.join(" ")
}
