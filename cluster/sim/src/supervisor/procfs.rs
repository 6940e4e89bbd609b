//! The view of `/proc`: a fixed machine and kernel, without the counters that depend on real time or on other work.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::read_link;

use super::breakpoints::TrapAction;
use super::calls::Call;
use super::clock::{ClockKind, MILLISECOND, SECOND, UPTIME};
use super::descriptors::Object;
use super::image::OWN_PROGRAM;
use super::layout::{self, Region};
use super::machine::{Machine, NodeId, Process};
use crate::abi::arch;
use crate::kernel_files::{RELEASE, VERSION, huge_page_size};
use crate::platform::{Processor, page_size};

/// The machine that programs see.
pub const CORES: u64 = 2;
pub const MEMORY_BYTES: u64 = 8 << 30;
/// The memory that every process appears to use.
pub const RESIDENT_KB: u64 = 65_536;
pub const TICK: i64 = 10 * MILLISECOND;

/// Files of a process whose contents repeat.
#[rustfmt::skip]
const STABLE_OF_PROCESS: &[&str] = &[
    "children", "cmdline", "comm", "coredump_filter", "environ", "gid_map", "limits", "loginuid", "mem", "mounts",
    "oom_adj", "oom_score_adj", "setgroups", "uid_map", "net/if_inet6", "net/ipv6_route", "net/route", "net/arp",
];

// The fields that programs see. Each kernel adds some.
const STATUS_FIELDS: &str = "Name Umask Tgid Ngid Pid PPid TracerPid Uid Gid FDSize NStgid NSpid NSpgid NSsid VmPeak VmSize VmLck \
    VmPin VmHWM VmRSS RssAnon RssFile RssShmem VmData VmStk VmExe VmLib VmPTE VmSwap Threads SigPnd ShdPnd SigBlk CapInh CapPrm \
    CapEff CapBnd CapAmb NoNewPrivs Seccomp Cpus_allowed voluntary_ctxt_switches nonvoluntary_ctxt_switches";
const MEMINFO_FIELDS: &str = "MemTotal MemFree MemAvailable Buffers Cached SwapCached Active Inactive Active(anon) Inactive(anon) \
    Active(file) Inactive(file) Unevictable Mlocked SwapTotal SwapFree Dirty Writeback AnonPages Mapped Shmem Slab SReclaimable \
    SUnreclaim KernelStack PageTables CommitLimit Committed_AS VmallocTotal VmallocUsed AnonHugePages Hugepagesize";
const VMSTAT_FIELDS: &str = "nr_free_pages nr_inactive_anon nr_active_anon nr_inactive_file nr_active_file nr_mapped nr_dirty \
    nr_writeback pgpgin pgpgout pswpin pswpout pgfault pgmajfault oom_kill";
const REGION_FIELDS: &str = "Rss Pss Shared_Clean Shared_Dirty Private_Clean Private_Dirty Referenced Anonymous AnonHugePages Swap \
    SwapPss Locked";
const SNMP: &[&str] = &[
    "Ip: Forwarding DefaultTTL InReceives InHdrErrors InAddrErrors InDiscards InDelivers OutRequests OutDiscards OutNoRoutes",
    "Tcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab InSegs OutSegs RetransSegs \
     InErrs OutRsts InCsumErrors",
    "Udp: InDatagrams NoPorts InErrors OutDatagrams RcvbufErrors SndbufErrors InCsumErrors",
];
const NETSTAT: &[&str] = &[
    "TcpExt: SyncookiesSent SyncookiesRecv SyncookiesFailed ListenOverflows ListenDrops TCPTimeouts",
    "IpExt: InNoRoutes InOctets OutOctets",
];

pub enum View {
    Real,
    Missing,
    Text(String),
    Binary(Vec<u8>),
}

impl Machine {
    /// The contents that the caller reads from a regular file, given by its canonical path. `real` reads the kernel's text.
    pub fn view(&mut self, call: &Call, path: &str, real: impl FnOnce() -> String) -> View {
        let mut parts = path.splitn(4, '/').skip(2);
        if let (Some(Ok(pid)), Some(name)) = (parts.next().map(str::parse), parts.next()) {
            let of_thread = name
                .strip_prefix("task/")
                .and_then(|rest| rest.split_once('/'));
            let process = self
                .find_thread(call, pid)
                .map(|id| &self.processes[self.threads[id].process]);
            return match of_thread.map_or(name, |(_, name)| name) {
                name @ ("net/tcp" | "net/tcp6" | "net/udp" | "net/udp6") => {
                    let node = process.map_or(call.node, |process| process.node);
                    View::Text(self.ip_sockets(call, node, name))
                }
                "net/snmp" if call.is_harness => {
                    let node = process.map_or(call.node, |process| process.node);
                    View::Text(self.network.counter_table(node))
                }
                "net/unix" => View::Text(self.unix_listeners(call, &real())),
                // The harness needs the machine's mounts to build hosts.
                name @ ("mountinfo" | "mounts") if !call.is_harness && !is_own_program(call) => {
                    View::Text(mount_table(
                        &call.tid.proc_file("mountinfo"),
                        name == "mounts",
                    ))
                }
                name => self.process_view(process, name, real),
            };
        }
        let uptime = self.read_clock(call.process, ClockKind::Monotonic);
        View::Text(match path {
            "/proc/uptime" => format!("{0:.2} {0:.2}\n", uptime as f64 / 1e9),
            "/proc/loadavg" => "0.00 0.00 0.00 1/100 100\n".into(),
            "/proc/meminfo" => {
                let sizes = kilobytes(MEMINFO_FIELDS, |name| match name {
                    "MemTotal" | "CommitLimit" => MEMORY_BYTES,
                    "MemFree" | "MemAvailable" => MEMORY_BYTES / 2,
                    "Hugepagesize" => huge_page_size(),
                    _ => 0,
                });
                sizes + "HugePages_Total: 0\nHugePages_Free: 0\n"
            }
            "/proc/vmstat" => VMSTAT_FIELDS
                .split(' ')
                .map(|name| format!("{name} 0\n"))
                .collect(),
            "/proc/diskstats" | "/proc/swaps" | "/proc/locks" => String::new(),
            "/proc/partitions" | "/proc/cgroups" => header(&real(), 1),
            "/proc/cpuinfo" => {
                let features = Processor::parse(&real()).features;
                (0..CORES)
                    .map(|core| arch::cpu_info(core, CORES, &features))
                    .collect()
            }
            "/proc/version" => format!("Linux version {RELEASE} (paxosctl) {VERSION}\n"),
            "/proc/cmdline" => "ro\n".into(),
            "/proc/devices" => "Character devices:\n  1 mem\n\nBlock devices:\n".into(),
            "/proc/filesystems" => {
                "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\nnodev\tdevpts\n\text4\nnodev\tfuse\n"
                    .into()
            }
            "/proc/stat" => {
                let line = |name: &str, cores| {
                    format!("cpu{name} 0 0 0 {} 0 0 0 0 0 0\n", uptime / TICK * cores)
                };
                let cores: String = (0..CORES).map(|core| line(&core.to_string(), 1)).collect();
                let boot = (self.read_clock(call.process, ClockKind::Wall) - uptime) / SECOND;
                format!(
                    "{}{cores}intr 0\nctxt 0\nbtime {boot}\nprocesses 0\nprocs_running 1\nprocs_blocked 0\n",
                    line(" ", CORES as i64)
                )
            }
            "/proc/sys/kernel/random/uuid" => {
                let hex: String = self
                    .random_bytes(call.process, 15)
                    .iter()
                    .map(|byte| format!("{byte:02x}"))
                    .collect();
                format!(
                    "{}-{}-4{}-8{}-{}\n",
                    &hex[..8],
                    &hex[8..12],
                    &hex[12..15],
                    &hex[15..18],
                    &hex[18..]
                )
            }
            // See `crate::kernel_files`.
            _ if path.starts_with("/proc/sys/") => return View::Real,
            _ => return View::Missing,
        })
    }

    fn ip_sockets(&mut self, call: &Call, node: NodeId, name: &str) -> String {
        let (inodes, files) = (self.objects.inodes(), &mut self.nodes[call.node].files);
        let inode = |id| {
            let real = inodes.get(&Object::Socket(id));
            real.map_or(0, |&real| files.socket_inode(real))
        };
        (self.network).socket_table(node, name.contains("tcp"), name.ends_with('6'), inode)
    }

    /// Other Unix sockets are left out: they have no stable order, and most stand in for emulated objects.
    fn unix_listeners(&mut self, call: &Call, real: &str) -> String {
        const ACCEPTS: &str = "00010000";
        let listeners =
            real.lines().filter_map(
                |line| match &line.split_whitespace().collect::<Vec<_>>()[..] {
                    [_, _, _, ACCEPTS, kind, _, inode, path @ ..] => {
                        Some((path.join(" "), (*kind, inode.parse().ok()?)))
                    }
                    _ => None,
                },
            );
        let mut text = format!("{}\n", real.lines().next().unwrap_or_default());
        for (path, (kind, inode)) in listeners.collect::<BTreeMap<_, _>>() {
            let inode = self.nodes[call.node].files.socket_inode(inode);
            let _ = writeln!(
                text,
                "0000000000000000: 00000002 00000000 {ACCEPTS} {kind} 01 {inode} {path}"
            );
        }
        text
    }

    /// `process` is `None` for a zombie.
    fn process_view(
        &self,
        process: Option<&Process>,
        name: &str,
        real: impl FnOnce() -> String,
    ) -> View {
        let state = match process {
            Some(process) if process.is_stopped => "T (stopped)",
            Some(_) => "S (sleeping)",
            None => "Z (zombie)",
        };
        View::Text(match name {
            "stat" => process_stat(&real(), &state[..1], process),
            "statm" => format!("{0} {0} 0 0 0 {0} 0\n", resident_pages()),
            "status" => {
                let text = map_numbers(&real(), |name| match name {
                    "VmPeak:" | "VmSize:" | "VmHWM:" | "VmRSS:" | "RssAnon:" => Some(RESIDENT_KB),
                    "FDSize:" => Some(256),
                    "Cpus_allowed:" => Some((1 << CORES) - 1),
                    "TracerPid:" | "voluntary_ctxt_switches:" | "nonvoluntary_ctxt_switches:" => {
                        Some(0)
                    }
                    _ => (name.starts_with("Vm") || name.starts_with("Rss")).then_some(0),
                });
                let lines = text.lines().map(|line| match line.split(':').next() {
                    Some("State") => format!("State:\t{state}\n"),
                    Some("SigCgt") => signal_set(line, process, TrapAction::caught),
                    Some("SigIgn") => signal_set(line, process, TrapAction::ignored),
                    Some("Groups") => "Groups:\t\n".into(),
                    Some("SigQ") => "SigQ:\t0/65536\n".into(),
                    Some("Cpus_allowed_list") => format!("Cpus_allowed_list:\t0-{}\n", CORES - 1),
                    Some("Mems_allowed") => "Mems_allowed:\t00000000,00000001\n".into(),
                    Some("Mems_allowed_list") => "Mems_allowed_list:\t0\n".into(),
                    Some(name) if STATUS_FIELDS.split(' ').any(|shown| shown == name) => {
                        format!("{line}\n")
                    }
                    _ => String::new(),
                });
                lines.collect()
            }
            "io" => map_numbers(&real(), |_| Some(0)),
            "cgroup" => "0::/\n".into(),
            // Mount IDs, and the numbers of virtual devices and their inodes, are shared with the whole machine.
            "maps" => memory_map(&real(), |_| String::new()),
            "smaps" => memory_map(&real(), region_statistics),
            "smaps_rollup" => {
                "00000000-00000000 ---p 00000000 00:00 0 [rollup]\n".to_owned()
                    + &kilobytes(REGION_FIELDS, |_| 0)
            }
            "auxv" => {
                let vector = process.map_or(Vec::new(), |process| process.start.auxiliary_vector());
                return View::Binary(vector.into_iter().flat_map(u64::to_ne_bytes).collect());
            }
            "net/snmp" => counters(SNMP),
            "net/netstat" => counters(NETSTAT),
            "net/snmp6" => "Ip6InReceives\t0\nUdp6InDatagrams\t0\n".into(),
            "oom_score" => "0\n".into(),
            "schedstat" => format!("{} 0 0\n", process.map_or(0, |it| it.cpu)),
            _ if name.starts_with("fdinfo/") => header(&real(), 2) + "mnt_id:\t1\n",
            "mountinfo" => replace_columns(&real(), |line| {
                [
                    (0, (line + 2).to_string()),
                    (1, "1".into()),
                    (2, "0:1".into()),
                ]
            }),
            "net/sockstat" | "net/sockstat6" => {
                let suffix = name.trim_start_matches("net/sockstat");
                let [tcp, udp] = [true, false].map(|is_tcp| {
                    process.map_or(0, |it| {
                        self.network.sockets_in_use(it.node, is_tcp, suffix == "6")
                    })
                });
                format!("TCP{suffix}: inuse {tcp}\nUDP{suffix}: inuse {udp}\n")
            }
            "net/dev" => header(&real(), 2),
            _ if STABLE_OF_PROCESS.contains(&name) => return View::Real,
            _ => return View::Missing,
        })
    }
}

/// Replaces the numbers in lines of the form `name number [unit]`.
fn map_numbers(text: &str, number: impl Fn(&str) -> Option<u64>) -> String {
    let lines = text.lines().map(|line| {
        let name = line.split_whitespace().next().unwrap_or_default();
        let (gap, unit) = (
            if line.contains('\t') { '\t' } else { ' ' },
            if line.ends_with(" kB") { " kB" } else { "" },
        );
        number(name).map_or_else(
            || format!("{line}\n"),
            |number| format!("{name}{gap}{number}{unit}\n"),
        )
    });
    lines.collect()
}

fn replace_columns<const N: usize>(
    text: &str,
    columns: impl Fn(usize) -> [(usize, String); N],
) -> String {
    let mut replaced = String::new();
    for (index, line) in text.lines().enumerate() {
        let (columns, mut words) = (columns(index), line.split_whitespace().collect::<Vec<_>>());
        for (column, value) in &columns {
            words
                .get_mut(*column)
                .into_iter()
                .for_each(|word| *word = value);
        }
        let _ = writeln!(replaced, "{}", words.join(" "));
    }
    replaced
}

fn process_stat(real: &str, state: &str, process: Option<&Process>) -> String {
    let (name, fields) = real.trim_end().rsplit_once(") ").unwrap_or_default();
    let (cpu, started) = process.map_or((0, 0), |process| (process.cpu, process.started));
    // The fields are numbered as in proc(5).
    let fields = fields
        .split(' ')
        .zip(3..)
        .map(|(value, number)| match number {
            3 => state.to_owned(),
            14 => (cpu / TICK).to_string(),
            18 => "20".into(),
            22 => ((UPTIME + started) / TICK).to_string(),
            23 => (RESIDENT_KB << 10).to_string(),
            24 => resident_pages().to_string(),
            28 => process
                .map_or(0, |process| process.start.stack_pointer())
                .to_string(),
            33 => corrected(value.parse().unwrap_or(0), process, TrapAction::ignored).to_string(),
            34 => corrected(value.parse().unwrap_or(0), process, TrapAction::caught).to_string(),
            7..=19 | 29 | 30 | 35..=37 | 39..=44 | 52 => "0".into(),
            _ => value.to_owned(),
        });
    format!("{name}) {}\n", fields.collect::<Vec<_>>().join(" "))
}

fn resident_pages() -> u64 {
    (RESIDENT_KB << 10) / page_size()
}

/// A line of the form `name: number kB` for each of the space-separated names.
fn kilobytes(names: &str, bytes: impl Fn(&str) -> u64) -> String {
    let lines = names
        .split(' ')
        .map(|name| format!("{name}: {} kB\n", bytes(name) >> 10));
    lines.collect()
}

/// Follows each line of names by a line of zeros.
fn counters(lines: &[&str]) -> String {
    let pair = |line: &&str| {
        let (protocol, names) = line.split_once(' ').unwrap_or_default();
        format!(
            "{line}\n{protocol}{}\n",
            " 0".repeat(names.split(' ').count())
        )
    };
    lines.iter().map(pair).collect()
}

fn header(text: &str, lines: usize) -> String {
    text.split_inclusive('\n').take(lines).collect()
}

fn is_own_program(call: &Call) -> bool {
    read_link(format!("/proc/{}/exe", call.tid.0)).ok() == read_link(OWN_PROGRAM).ok()
}

/// `maps` or `smaps`, without the location of paxosctl and the identities of files. `details` follow each region.
fn memory_map(real: &str, details: impl Fn(&Region) -> String) -> String {
    let own = read_link(OWN_PROGRAM).unwrap_or_else(|_| OWN_PROGRAM.into());
    let real = real.replace(
        &format!(" {}\n", own.display()),
        &format!(" {OWN_PROGRAM}\n"),
    );
    let entry = |region: &Region| {
        let Region {
            addresses,
            permissions,
            offset,
            name,
            ..
        } = region;
        let (start, end) = (addresses.start, addresses.end);
        format!(
            "{start:08x}-{end:08x} {permissions} {offset:08x} 00:00 0 {name}\n{}",
            details(region)
        )
    };
    layout::shown(Region::parse(&real))
        .iter()
        .map(entry)
        .collect()
}

fn region_statistics(region: &Region) -> String {
    let sizes = kilobytes("Size", |_| region.len())
        + &kilobytes("KernelPageSize MMUPageSize", |_| page_size());
    // On aarch64, Redis refuses to start unless a page that it wrote before a `fork` is dirty in the child.
    let counters = kilobytes(REGION_FIELDS, |name| match name {
        "Rss" | "Shared_Dirty" if region.permissions.contains('w') => page_size(),
        _ => 0,
    });
    sizes + &counters + "VmFlags: mr \n"
}

/// The mounts that every node has, and those of the run's own files. The others depend on the machine.
fn mount_table(mountinfo: &str, is_short: bool) -> String {
    let mut mounts = BTreeMap::from([("/", "ext4"), ("/proc", "proc"), ("/sys", "sysfs")]);
    mounts.extend(["/dev", "/run", "/tmp", "/var/tmp"].map(|path| (path, "tmpfs")));
    let run = nix::sys::stat::stat(crate::PRIVATE_DIR).map_or(0, |it| it.st_dev);
    let run = format!("{}:{}", libc::major(run), libc::minor(run));
    for line in mountinfo.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            [_, _, _, _, path, .., kind @ "fuse.paxosctl", _, _] => _ = mounts.insert(path, kind),
            [_, _, device, _, path, ..] if device == run => {
                _ = mounts.entry(path).or_insert("tmpfs")
            }
            _ => {}
        }
    }
    let line = |((path, kind), id)| match is_short {
        true => format!("{kind} {path} {kind} rw,noatime 0 0\n"),
        false => format!("{id} 1 0:1 / {path} rw,noatime - {kind} {kind} rw\n"),
    };
    mounts.into_iter().zip(2..).map(line).collect()
}

/// A line of `status` with a set of signals, as it would be without breakpoints.
fn signal_set(
    line: &str,
    process: Option<&Process>,
    correct: fn(TrapAction, u64) -> u64,
) -> String {
    let (name, digits) = line.split_once('\t').unwrap_or_default();
    format!(
        "{name}\t{:016x}\n",
        corrected(
            u64::from_str_radix(digits, 16).unwrap_or(0),
            process,
            correct
        )
    )
}

fn corrected(set: u64, process: Option<&Process>, correct: fn(TrapAction, u64) -> u64) -> u64 {
    process
        .filter(|it| it.inherited.space.is_some())
        .map_or(set, |it| correct(it.inherited.trap_action, set))
}
