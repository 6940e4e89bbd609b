//! Runs sequences on real ext4, and mounts every state that a power cut could have left on its device.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::errno::Errno;
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};

use super::device::{
    Event, HOLD, IMAGE, PAGE, events, is_data, log, mount_ext4, mount_fuse, with_private_mounts,
};
use super::sequences::{Call, Caller, Sequence, prepare, show};
use crate::harness::{Need, ROLE_FLAG, find_program, require, skip};
use crate::support::wait_until;

/// The directory of the sequences, within the file system.
const DIR: &str = "dir";

/// Marks in the log.
const BEGIN: u64 = 0;
const CHECKPOINT: u64 = 1;
const END: u64 = 2;

/// One step of a trial: a call of the program, or what the kernel and the device otherwise do at times of their own.
#[derive(Debug, Clone, Copy)]
pub enum Step {
    Call(Call),
    /// Writes back all files, and waits for that.
    Writeback,
    StartWriteback,
    /// Commits the journal, by an `fsync` of another file.
    Commit,
    /// Waits until the commit timer has fired.
    AwaitCommit,
    /// Whether the device holds back writes of data.
    Hold(bool),
    /// States from here on count as [`State::is_late`].
    Checkpoint,
}

/// A sequence, whose calls are among the steps.
pub struct Trial {
    pub sequence: Sequence,
    pub steps: Vec<Step>,
}

/// The state that ext4 recovered after a power cut.
#[derive(Debug)]
pub struct State {
    pub files: String,
    /// The cut can have come after the trial's checkpoint.
    pub is_late: bool,
    /// The device kept only a part of one request.
    pub is_torn: bool,
}

/// Returns the crash states of each trial. Skips the test where ext4 cannot be mounted.
pub fn crash_states(trials: &[Trial]) -> Vec<Vec<State>> {
    require(&[Need::Root, Need::Optional("mkfs.ext4"), Need::Disks]);
    let dir = tempfile::tempdir().expect("a directory");
    let (dir, top) = (dir.path(), dir.path().join("top"));
    fs::create_dir(&top).expect("a directory");
    let image = format(&dir.join(IMAGE));
    let probe = with_private_mounts(|| mount_ext4(&in_memory(&image, &[]), &top, false).map(drop));
    if let Err(error) = probe {
        skip(&format!(
            "loop devices and the right to mount ext4: {error}"
        ));
    }
    record(dir, &top, trials);
    let states = with_private_mounts(|| replay(image, events(dir), &top));
    states.expect("ext4 mounts after every crash")
}

fn format(path: &Path) -> Vec<u8> {
    let image = File::create(path).expect("a file");
    image.set_len(10 << 20).expect("a length");
    // A small image would get 1 KiB blocks, and lazy initialization would fill the log.
    let output = Command::new(find_program("mkfs.ext4").expect("mkfs.ext4"))
        .args(["-q", "-T", "default", "-b", "4096", "-E"])
        .arg("lazy_itable_init=0,lazy_journal_init=0,nodiscard")
        .arg(path)
        .output();
    let output = output.expect("mkfs.ext4 runs");
    assert!(output.status.success(), "{output:?}");
    fs::read(path).expect("an image")
}

fn record(dir: &Path, top: &Path, trials: &[Trial]) {
    let open = |path: &Path| File::options().read(true).write(true).open(path);
    let connection = open(Path::new("/dev/fuse")).expect("/dev/fuse");
    // The server is a process of its own outside the namespace, so that it can still answer while the test is being killed.
    let mut server = Command::new(std::env::current_exe().expect("this program"))
        .args([ROLE_FLAG, "block_device_role"])
        .current_dir(dir)
        .stdin(connection.try_clone().expect("a descriptor"))
        .spawn()
        .expect("this program");
    let served = dir.join("served");
    File::create(&served).expect("a file");
    let recorded = with_private_mounts(|| {
        let _device = mount_fuse(connection, &served)?;
        let _ext4 = mount_ext4(&open(&served)?, top, true)?;
        fs::create_dir(top.join(DIR))?;
        let kernel = Kernel {
            device: dir,
            dir: top.join(DIR),
            neighbour: File::create(top.join("neighbour"))?,
        };
        trials.iter().try_for_each(|trial| kernel.run(trial))
    });
    server.wait().expect("the server ends");
    recorded.expect("the trials run");
}

/// Makes the kernel do on demand what it otherwise does by itself.
struct Kernel<'a> {
    device: &'a Path,
    dir: PathBuf,
    neighbour: File,
}

impl Kernel<'_> {
    fn run(&self, trial: &Trial) -> io::Result<()> {
        const EXT4_IOC_CHECKPOINT: libc::Ioctl = 0x4004_662B;
        prepare(&self.dir, trial.sequence);
        nix::unistd::syncfs(&self.neighbour)?;
        // SAFETY: the kernel reads 32 bits of flags. An empty journal only makes the mounts faster, so errors do not matter.
        unsafe { libc::ioctl(self.neighbour.as_raw_fd(), EXT4_IOC_CHECKPOINT, &0_u32) };
        self.commit()?;
        log(self.device, &Event::Mark(BEGIN));
        let mut caller = Caller::new(&self.dir);
        for step in &trial.steps {
            match *step {
                Step::Call(call) => caller.call(call),
                Step::Writeback => self.write_back(true)?,
                Step::StartWriteback => self.write_back(false)?,
                Step::Commit => self.commit()?,
                Step::AwaitCommit => self.await_commit(),
                Step::Hold(true) => fs::write(self.device.join(HOLD), "")?,
                Step::Hold(false) => fs::remove_file(self.device.join(HOLD))?,
                Step::Checkpoint => log(self.device, &Event::Mark(CHECKPOINT)),
            }
        }
        log(self.device, &Event::Mark(END));
        Ok(())
    }

    fn commit(&self) -> io::Result<()> {
        let mut permissions = self.neighbour.metadata()?.permissions();
        permissions.set_mode(permissions.mode() ^ 1);
        self.neighbour.set_permissions(permissions)?;
        self.neighbour.sync_all()
    }

    fn await_commit(&self) {
        let before = events(self.device).len();
        wait_until("the commit timer fires", || {
            let events = events(self.device);
            let mut new = events[before..]
                .iter()
                .skip_while(|event| !is_commit(event));
            new.find(|event| matches!(event, Event::Flush)).map(drop)
        });
    }

    fn write_back(&self, waits: bool) -> io::Result<()> {
        let wait = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
        let flags = libc::SYNC_FILE_RANGE_WRITE | if waits { wait } else { 0 };
        for entry in fs::read_dir(&self.dir)? {
            let file = File::open(entry?.path())?;
            // SAFETY: the call takes no pointers.
            Errno::result(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, flags) })?;
        }
        Ok(())
    }
}

/// Whether an event writes the commit block of a journal transaction (`JBD2_MAGIC_NUMBER`, `JBD2_COMMIT_BLOCK`).
fn is_commit(event: &Event) -> bool {
    const HEADER: [u8; 8] = [0xC0, 0x3B, 0x39, 0x98, 0, 0, 0, 2];
    matches!(event, Event::Write { bytes, .. } if bytes.starts_with(&HEADER))
}

/// An offset on the device, and what is written there.
type Request<'a> = (u64, &'a [u8]);

fn in_memory(image: &[u8], requests: &[Request]) -> File {
    let file = File::from(memfd_create("state", MFdFlags::MFD_CLOEXEC).expect("memory"));
    for (offset, bytes) in [&(0, image)].into_iter().chain(requests) {
        file.write_all_at(bytes, *offset).expect("written");
    }
    file
}

/// Mounts the states of each trial: all that was written before a flush, and some of what was written before the next.
fn replay(mut image: Vec<u8>, events: Vec<Event>, top: &Path) -> io::Result<Vec<Vec<State>>> {
    let mut trials: Vec<Vec<State>> = Vec::new();
    let (mut is_on, mut is_late) = (false, false);
    let mut pending: Vec<&Event> = Vec::new();
    // The files after the last flush, if they are known.
    let mut flushed: Option<String> = None;
    for event in &events {
        match event {
            Event::Write { .. } => pending.push(event),
            Event::Mark(BEGIN) => {
                trials.push(Vec::new());
                (is_on, is_late, flushed) = (true, false, None);
            }
            Event::Mark(CHECKPOINT) => is_late = true,
            Event::Mark(_) | Event::Flush => {
                let files = |requests: &[Request]| {
                    let mounted = mount_ext4(&in_memory(&image, requests), top, false)?;
                    io::Result::Ok(show(&mounted.0.join(DIR)))
                };
                if let Some(states) = trials.last_mut().filter(|_| is_on) {
                    let mut last = flushed.take().map_or_else(|| files(&[]), Ok)?;
                    let mut seen = HashSet::from([(last.clone(), false)]);
                    for (requests, is_torn) in survivors(&pending) {
                        last = files(&requests)?;
                        seen.insert((last.clone(), is_torn));
                    }
                    flushed = Some(last);
                    states.extend(seen.into_iter().map(|(files, is_torn)| State {
                        files,
                        is_late,
                        is_torn,
                    }));
                }
                if let Event::Mark(_) = event {
                    is_on = false;
                    continue;
                }
                for (offset, bytes) in pending.drain(..).filter_map(request) {
                    image[offset as usize..][..bytes.len()].copy_from_slice(bytes);
                }
            }
        }
    }
    Ok(trials)
}

fn request(event: &Event) -> Option<Request<'_>> {
    match event {
        Event::Write { offset, bytes } => Some((*offset, bytes)),
        _ => None,
    }
}

/// The subsets of the writes between two flushes that may survive, each with whether it tears a request. The last
/// subset holds all writes.
///
/// Metadata takes effect only with a commit block, so it is kept or lost as a whole.
fn survivors<'a>(pending: &[&'a Event]) -> Vec<(Vec<Request<'a>>, bool)> {
    let requests = pending.iter().copied().filter_map(request);
    let (data, metadata): (Vec<Request>, Vec<Request>) =
        requests.partition(|(_, bytes)| is_data(bytes));
    let mut choices = Vec::new();
    for (index, &(offset, bytes)) in data.iter().enumerate() {
        for at in (PAGE..bytes.len()).step_by(PAGE) {
            for part in [(offset, &bytes[..at]), (offset + at as u64, &bytes[at..])] {
                choices.push(([&data[..index], &[part]].concat(), true));
            }
        }
    }
    let commits = pending.iter().any(|event| is_commit(event));
    for metadata in [Some(Vec::new()), commits.then_some(metadata)] {
        let Some(metadata) = metadata else { continue };
        for subset in usize::from(metadata.is_empty())..1 << data.len() {
            let surviving = data.iter().enumerate();
            let surviving = surviving.filter(|(index, _)| subset >> index & 1 == 1);
            let surviving = surviving.map(|(_, request)| request).chain(&metadata);
            choices.push((surviving.copied().collect(), false));
        }
    }
    choices
}
