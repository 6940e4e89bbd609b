//! The real kernel and processor: whether they can simulate, and what a replay depends on.

use std::fs;

use nix::sys::resource::{Resource, getrlimit};
use nix::unistd::{SysconfVar, sysconf};

use crate::abi::arch::ABI;
use crate::abi::tracee::field;

/// Limits of all programs, which size their tables and place their mappings by them. They cannot exceed the machine's, of which
/// the first two depend on its memory.
pub(crate) const LIMITS: [(Resource, u64); 6] = [
    (Resource::RLIMIT_NPROC, 4096),
    (Resource::RLIMIT_SIGPENDING, 4096),
    (Resource::RLIMIT_MEMLOCK, 8 << 20),
    (Resource::RLIMIT_NOFILE, 4096),
    (Resource::RLIMIT_STACK, 8 << 20),
    (Resource::RLIMIT_CORE, 0),
];

/// The hard limits of this process that are below those of a simulation, such as `RLIMIT_NOFILE=1024`.
pub fn lower_limits() -> Vec<String> {
    let lower = LIMITS.into_iter().filter_map(|(resource, wanted)| {
        let (_, hard) = getrlimit(resource).ok()?;
        (hard < wanted).then(|| format!("{resource:?}={hard}"))
    });
    lower.collect()
}

/// The cause and the remedy, if this kernel or processor cannot simulate.
pub fn obstacle() -> Option<String> {
    obstacle_of(ABI.min_kernel, &release())
}

fn release() -> String {
    let names = nix::sys::utsname::uname().expect("the kernel has a name");
    names.release().to_string_lossy().into_owned()
}

pub(crate) fn is_kernel_before(version: [u32; 2]) -> bool {
    is_before(&release(), version)
}

fn is_before(release: &str, version: [u32; 2]) -> bool {
    let numbers = release.split(|character: char| !character.is_ascii_digit());
    let numbers = numbers.map_while(|number| number.parse::<u32>().ok());
    numbers.take(2).lt(version)
}

fn obstacle_of(min_kernel: Option<[u32; 2]>, release: &str) -> Option<String> {
    let architecture = std::env::consts::ARCH;
    let Some(needed @ [major, minor]) = min_kernel else {
        return Some(format!(
            "--sim needs an x86-64 or aarch64 processor, and this one is {architecture}; omit --sim"
        ));
    };
    is_before(release, needed).then(|| {
        format!(
            "--sim needs Linux {major}.{minor} or later on {architecture}, and this kernel is {release}; \
             upgrade the kernel, or omit --sim"
        )
    })
}

/// The cause and the remedy, given that `ptrace` was refused in a user namespace.
pub fn ptrace_refusal() -> (&'static str, &'static str) {
    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    if scope.trim() == "3" {
        (
            "it is forbidden by kernel.yama.ptrace_scope=3",
            "that value lasts until a reboot, so set it to 2 or less in /etc/sysctl.d, and reboot",
        )
    } else {
        (
            "it is forbidden to this process by a seccomp filter, a security module or a debugger",
            "run paxosctl outside of that, or start its container with `--security-opt seccomp=unconfined \
             --security-opt apparmor=unconfined`",
        )
    }
}

pub fn page_size() -> u64 {
    let size = sysconf(SysconfVar::PAGE_SIZE).ok().flatten();
    size.expect("Linux has a page size") as u64
}

/// The processor, described in a way that does not depend on the kernel.
pub struct Processor {
    pub model: String,
    /// The features that programs see in `/proc/cpuinfo`, separated by spaces.
    pub features: String,
}

impl Processor {
    pub fn current() -> Processor {
        Processor::parse(&fs::read_to_string("/proc/cpuinfo").unwrap_or_default())
    }

    pub(crate) fn parse(cpu_info: &str) -> Processor {
        let text = cpu_info.replace('\t', "");
        let real = Vec::from_iter(field(&text, ABI.features_field).split(' '));
        let features = ABI.features.split(' ').filter(|name| real.contains(name));
        Processor {
            model: Vec::from_iter(ABI.model_fields.iter().map(|name| field(&text, name))).join(" "),
            features: Vec::from_iter(features).join(" "),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_kernel_and_an_unsupported_processor_are_named() {
        for release in ["6.12.0", "6.12.48+deb13-arm64", "6.100.1", "7.0"] {
            assert_eq!(obstacle_of(Some([6, 12]), release), None, "{release}");
        }
        for release in ["6.8.0-45-generic", "6.2.16", "5.15.153"] {
            let obstacle = obstacle_of(Some([6, 12]), release).expect(release);
            assert!(obstacle.contains("Linux 6.12") && obstacle.contains(release));
        }
        assert!(obstacle_of(None, "7.0").is_some_and(|text| text.contains("x86-64 or aarch64")));
    }
}
