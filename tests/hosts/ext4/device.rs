//! A block device that logs its writes and flushes: a loop device over a single file that a FUSE server provides.
//!
//! The loop driver turns a flush into an `fsync` of its file and has no FUA, so the log shows every barrier. All mounts are
//! in a private namespace and all loop devices clear themselves, so nothing outlives the test, however it ends.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sched::{CloneFlags, unshare};

pub const PAGE: usize = 4096;

/// Files in the directory of a device.
pub const IMAGE: &str = "image";
const LOG: &str = "log";
/// While it exists, writes of file data are held back, so that journal commits overtake them.
pub const HOLD: &str = "hold";
/// A write is held for no longer, because some commits wait for it.
const MAX_HOLD: Duration = Duration::from_millis(300);

/// An entry of the log.
pub enum Event {
    Write {
        offset: u64,
        bytes: Vec<u8>,
    },
    Flush,
    /// A number that the test put between the requests.
    Mark(u64),
}

/// Appends an event. The server and the test share the log, and each event is one `write`.
pub fn log(dir: &Path, event: &Event) {
    let (kind, number, bytes): (u8, u64, &[u8]) = match event {
        Event::Write { offset, bytes } => (b'W', *offset, bytes),
        Event::Flush => (b'F', 0, &[]),
        Event::Mark(mark) => (b'M', *mark, &[]),
    };
    let length = bytes.len() as u64;
    let entry = [
        &[kind][..],
        &number.to_ne_bytes(),
        &length.to_ne_bytes(),
        bytes,
    ]
    .concat();
    let file = File::options()
        .create(true)
        .append(true)
        .open(dir.join(LOG));
    file.and_then(|mut file| file.write_all(&entry))
        .expect("logged");
}

pub fn events(dir: &Path) -> Vec<Event> {
    let log = fs::read(dir.join(LOG)).expect("a log");
    let (mut rest, mut events) = (&log[..], Vec::new());
    // A read may overlap the `write` of the last event, and see only a part of it.
    while let Some([kind, ..]) = rest.first_chunk::<17>() {
        let (number, end) = (u64_at(rest, 1), 17 + u64_at(rest, 9) as usize);
        if end > rest.len() {
            break;
        }
        events.push(match kind {
            b'W' => Event::Write {
                offset: number,
                bytes: rest[17..end].to_vec(),
            },
            b'F' => Event::Flush,
            _ => Event::Mark(number),
        });
        rest = &rest[end..];
    }
    events
}

/// Whether a write holds the contents of files, which consist of a few letters and zeros, rather than metadata.
pub fn is_data(bytes: &[u8]) -> bool {
    let is_letter = |byte: &u8| (b'a'..=b'f').contains(byte);
    bytes.iter().all(|byte| *byte == 0 || is_letter(byte)) && bytes.iter().any(is_letter)
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_ne_bytes(bytes[at..at + 8].try_into().expect("8 bytes"))
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_ne_bytes(bytes[at..at + 4].try_into().expect("4 bytes"))
}

/// A structure of `size` bytes that is zero but for these 32-bit fields, by their offsets.
fn structure(size: usize, fields: &[(usize, u32)]) -> Vec<u8> {
    let mut bytes = vec![0; size];
    for (at, value) in fields {
        bytes[*at..at + 4].copy_from_slice(&value.to_ne_bytes());
    }
    bytes
}

/// Opcodes and flags of `linux/fuse.h`.
mod fuse {
    pub const FORGET: u32 = 2;
    pub const GETATTR: u32 = 3;
    pub const OPEN: u32 = 14;
    pub const READ: u32 = 15;
    pub const WRITE: u32 = 16;
    pub const RELEASE: u32 = 18;
    pub const FSYNC: u32 = 20;
    pub const INIT: u32 = 26;
    pub const INTERRUPT: u32 = 36;
    pub const BIG_WRITES: u32 = 1 << 5;
    pub const ASYNC_DIO: u32 = 1 << 15;
    pub const FOPEN_DIRECT_IO: u32 = 1;
    /// The size of a request's header, and the offset of the data of a write.
    pub const HEADER: usize = 40;
    pub const DATA: usize = 80;
    pub const MAX_WRITE: u32 = 128 << 10;
}

/// Serves the image in the working directory, on the `/dev/fuse` that is its standard input, until it is unmounted.
#[apply(role!)]
fn block_device_role() {
    let mut connection = File::from(io::stdin().as_fd().try_clone_to_owned().expect("stdin"));
    let image = File::options().read(true).write(true).open(IMAGE);
    let image = image.expect("an image");
    let mut buffer = vec![0; fuse::MAX_WRITE as usize + 2 * PAGE];
    let mut held: Vec<(Instant, Vec<u8>)> = Vec::new();
    let started = Instant::now();
    loop {
        let is_holding = Path::new(HOLD).exists();
        let is_due = |(since, _): &mut (Instant, _)| !is_holding || since.elapsed() > MAX_HOLD;
        for (_, request) in held.extract_if(.., is_due) {
            handle_request(&connection, &image, &request);
        }
        let mut readable = [PollFd::new(connection.as_fd(), PollFlags::POLLIN)];
        if !held.is_empty() && poll(&mut readable, 1_u8) != Ok(1) {
            continue;
        }
        let request = match connection.read(&mut buffer) {
            Ok(length) => &buffer[..length],
            // The file system is not mounted yet.
            Err(error) if error.raw_os_error() == Some(libc::EPERM) => {
                assert!(started.elapsed().as_secs() < 60, "never mounted");
                std::thread::sleep(Duration::from_millis(1));
                continue;
            }
            Err(_) => return,
        };
        match u32_at(request, 4) == fuse::WRITE && is_data(&request[fuse::DATA..]) {
            true => held.push((Instant::now(), request.to_vec())),
            false => handle_request(&connection, &image, request),
        }
    }
}

fn handle_request(mut connection: &File, image: &File, request: &[u8]) {
    let here = Path::new(".");
    let body = &request[fuse::HEADER..];
    let reply = match u32_at(request, 4) {
        fuse::INIT => {
            let flags = fuse::BIG_WRITES | fuse::ASYNC_DIO;
            let fields = [(0, 7), (4, 31), (12, flags), (20, fuse::MAX_WRITE)];
            Ok(structure(64, &fields))
        }
        fuse::GETATTR => {
            let mut attributes = structure(104, &[(76, libc::S_IFREG | 0o600), (80, 1)]);
            let size = image.metadata().expect("a size").len();
            attributes[24..32].copy_from_slice(&size.to_ne_bytes());
            Ok(attributes)
        }
        // The page cache would merge and reorder requests.
        fuse::OPEN => Ok(structure(16, &[(8, fuse::FOPEN_DIRECT_IO)])),
        fuse::READ => {
            let mut bytes = vec![0; u32_at(body, 16) as usize];
            let read = image.read_exact_at(&mut bytes, u64_at(body, 8));
            read.map(|()| bytes).map_err(|_| libc::EIO)
        }
        fuse::WRITE => {
            let (offset, bytes) = (u64_at(body, 8), request[fuse::DATA..].to_vec());
            image.write_all_at(&bytes, offset).expect("written");
            log(here, &Event::Write { offset, bytes });
            Ok(structure(8, &[(0, u32_at(body, 16))]))
        }
        fuse::FSYNC => {
            log(here, &Event::Flush);
            Ok(Vec::new())
        }
        fuse::RELEASE => Ok(Vec::new()),
        fuse::FORGET | fuse::INTERRUPT => return,
        _ => Err(libc::ENOSYS),
    };
    let error = reply.as_ref().map_or_else(|errno| -errno, |_| 0);
    let reply = reply.unwrap_or_default();
    let header = structure(8, &[(0, 16 + reply.len() as u32), (4, error as u32)]);
    // It fails only if the request was aborted.
    let _ = connection.write(&[&header, &request[8..16], &reply].concat());
}

/// Runs `body` on a thread with a mount namespace of its own.
pub fn with_private_mounts<T: Send>(body: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let isolated = || {
        unshare(CloneFlags::CLONE_NEWNS)?;
        let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
        mount(None::<&str>, "/", None::<&str>, private, None::<&str>)?;
        body()
    };
    let joined = std::thread::scope(|scope| scope.spawn(isolated).join());
    joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// A mount, which ends when this is dropped.
pub struct Mounted(pub PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        // The end of the namespace unmounts whatever is left.
        let _ = umount2(&self.0, MntFlags::MNT_DETACH);
    }
}

/// Mounts the file that a server provides on `connection` over the file `target`.
pub fn mount_fuse(connection: File, target: &Path) -> io::Result<Mounted> {
    let fd = connection.as_raw_fd();
    let options = format!("fd={fd},rootmode=100000,user_id=0,group_id=0");
    let flags = MsFlags::empty();
    mount(Some("log"), target, Some("fuse"), flags, Some(&*options))?;
    Ok(Mounted(target.to_owned()))
}

/// Mounts an ext4 image through a free loop device, which detaches itself on unmount. `is_direct` lets requests overlap.
pub fn mount_ext4(image: &File, target: &Path, is_direct: bool) -> io::Result<Mounted> {
    // From `linux/loop.h`.
    const LOOP_CTL_GET_FREE: libc::Ioctl = 0x4C82;
    const LOOP_CONFIGURE: libc::Ioctl = 0x4C0A;
    const AUTOCLEAR: u32 = 4;
    const DIRECT_IO: u32 = 16;
    let flags = AUTOCLEAR | if is_direct { DIRECT_IO } else { 0 };
    let config = structure(304, &[(0, image.as_raw_fd() as u32), (60, flags)]);
    let control = File::open("/dev/loop-control")?;
    loop {
        // SAFETY: this request takes no argument.
        let number = Errno::result(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE) })?;
        let path = format!("/dev/loop{number}");
        let device = File::options().read(true).write(true).open(&path)?;
        // SAFETY: the kernel reads a `struct loop_config`, which has 304 bytes.
        let attached = unsafe { libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE, config.as_ptr()) };
        match Errno::result(attached) {
            // Another process took the device first.
            Err(Errno::EBUSY) => continue,
            attached => attached?,
        };
        let flags = MsFlags::MS_NOATIME;
        mount(Some(&*path), target, Some("ext4"), flags, None::<&str>)?;
        return Ok(Mounted(target.to_owned()));
    }
}
