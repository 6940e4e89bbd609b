//! The etcd baseline: a cluster of the locally installed etcd with its default durability, on loopback, on the same
//! disk, and with no other load.

mod errors;
mod grpc;
mod http1;
mod load;
mod member;
mod metrics;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use paxosctl_text::truncate;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::cluster::{Cluster, CpuUsage, Sample, cpu_time, kill};
use super::load::{LoadTotals, RunningLoad};
use super::row::LoadShape;
use crate::backend::common::programs::{find_program, is_program};
use crate::clock::monotonic;
use crate::exit::Failure;
use crate::interrupt::Interrupt;
use crate::output::note;
use crate::ports::{FixedPorts, Ports};
use crate::process::{NodeSpec, Process, Runtime, STDERR_FILE, last_lines, tear_down};
use crate::randomness::random_u64;
pub use errors::Rejections;
pub use member::{Endpoint, members};
use metrics::Metrics;

/// Time allowed for the members to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Lines of a member's stderr included in an error.
const STDERR_TAIL_LINES: usize = 5;
/// Characters shown of each stderr line.
const MAX_LINE_CHARS: usize = 300;

/// Path of the etcd executable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program(PathBuf);

impl Program {
    /// Returns `path` if given, or else the first `etcd` in `search`, a `PATH`-style list.
    ///
    /// # Errors
    /// No such executable exists.
    pub fn find(path: Option<&Path>, search: &std::ffi::OsStr) -> Result<Program, Failure> {
        if let Some(path) = path {
            return match is_program(path) {
                true => Ok(Program(path.to_owned())),
                false => Err(Failure::Usage(format!(
                    "{} is not an executable; --etcd takes the path of the etcd server",
                    path.display()
                ))),
            };
        }
        find_program("etcd", search).map(Program).ok_or_else(|| {
            Failure::Usage(
                "--compare etcd needs etcd, which is not in PATH: install it (on Debian and Ubuntu \
                 `apt-get install etcd-server`), or give its path with --etcd"
                    .into(),
            )
        })
    }
}

/// A running etcd cluster. Dropping it terminates all its processes.
#[derive(Debug)]
pub struct Etcd {
    runtime: Runtime,
    members: Vec<Member>,
    refusals: Rejections,
    /// Keeps the ports reserved while the members run.
    _ports: [Ports; 2],
}

#[derive(Debug)]
struct Member {
    spec: NodeSpec,
    process: Process,
    endpoint: Endpoint,
}

impl Etcd {
    /// Starts a new cluster in `dir` and waits until every member is ready.
    ///
    /// # Errors
    /// The cluster did not start.
    pub fn start(
        program: &Program,
        servers: u16,
        dir: &Path,
        interrupt: &Interrupt,
    ) -> Result<Etcd, Failure> {
        let mut random = ChaCha8Rng::seed_from_u64(random_u64()?);
        let mut ports = || Ports::choose(servers, FixedPorts::default(), &mut random);
        let (clients, peers) = (ports()?, ports()?);
        let runtime = Runtime::local()?;
        let mut etcd = Etcd {
            runtime,
            members: Vec::new(),
            refusals: Rejections::default(),
            _ports: [clients, peers],
        };
        let [clients, peers] = &etcd._ports;
        for (spec, endpoint) in members(program, "etcd", dir, &clients.servers, &peers.servers) {
            let process = etcd.runtime.start(&spec)?;
            etcd.members.push(Member {
                spec,
                process,
                endpoint,
            });
        }
        etcd.await_ready(interrupt)?;
        Ok(etcd)
    }

    /// The applied index of each member that responds.
    fn applied(&self) -> impl Iterator<Item = u64> + '_ {
        let metrics = self
            .members
            .iter()
            .filter_map(|member| member.metrics().ok());
        metrics.map(|metrics| metrics.applied)
    }

    fn await_ready(&mut self, interrupt: &Interrupt) -> Result<(), Failure> {
        let members = self.members.iter().map(|member| member.endpoint.clone());
        let members: Vec<Endpoint> = members.collect();
        await_ready(&members, interrupt, |index, timed_out| {
            for member in &mut self.members {
                if let Some(status) = member.process.ended() {
                    let status = status.to_owned();
                    return Err(member.failure(&format!("exited ({status})")));
                }
            }
            match timed_out {
                true => Err(self.members[index].failure("is not ready")),
                false => Ok(()),
            }
        })
    }
}

impl Cluster for Etcd {
    fn start_load(&self, shape: LoadShape) -> Result<RunningLoad, Failure> {
        let members = self.members.iter().map(|member| member.endpoint.address);
        start_load_on(members.collect(), shape, self.refusals.clone())
    }

    fn sample_servers(&self) -> Result<Sample, Failure> {
        let mut sample = Sample::default();
        for member in &self.members {
            let metrics = member.metrics()?;
            sample.syncs += metrics.syncs;
            sample.elections = sample.elections.max(metrics.leader_changes);
        }
        sample.cpu = self
            .members
            .iter()
            .map(|member| CpuUsage {
                node: member.spec.name.clone(),
                used: cpu_time(&member.process),
            })
            .collect();
        Ok(sample)
    }

    fn verify_acks(&self, totals: LoadTotals, _: &Interrupt) -> Result<(), Failure> {
        let LoadTotals {
            acks,
            unacked: open,
        } = totals;
        let Some(member) = self.members.first() else {
            return Ok(());
        };
        let keys = load::count_keys(member.endpoint.address).map_err(Failure::Cluster)?;
        if (acks..=acks + open).contains(&keys) {
            return Ok(());
        }
        Err(Failure::Cluster(format!(
            "{acks} values were acknowledged and {open} are unknown, but etcd holds {keys}"
        )))
    }

    fn leader(&self) -> Option<usize> {
        let leads = |member: &Member| member.metrics().is_ok_and(|metrics| metrics.is_leader);
        self.members.iter().position(leads)
    }

    fn kill(&mut self, member: usize) -> Result<(), Failure> {
        kill(&mut self.members[member].process)
    }

    fn restart(&mut self, member: usize) -> Result<(), Failure> {
        let member = &mut self.members[member];
        member.process = self.runtime.start(&member.spec)?;
        Ok(())
    }

    fn await_caught_up(&mut self, interrupt: &Interrupt) -> Result<(), Failure> {
        let wanted = self.applied().max();
        self.await_ready(interrupt)?;
        let deadline = monotonic() + READY_TIMEOUT;
        while self.applied().count() < self.members.len() || self.applied().min() < wanted {
            interrupt.check()?;
            if monotonic() >= deadline {
                return Err(Failure::Cluster("an etcd member did not catch up".into()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn shut_down(&mut self) -> Result<(), Failure> {
        if let Some(refused) = self.refusals.take_summary() {
            note(&refused);
        }
        let members = self.members.drain(..);
        let mut processes: Vec<Process> = members.map(|member| member.process).collect();
        Ok(tear_down(&mut processes)?)
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        if let Err(error) = self.shut_down() {
            note(&format!("warning: {error}"));
        }
    }
}

impl Member {
    fn metrics(&self) -> Result<Metrics, Failure> {
        let text = http1::get(self.endpoint.address, "/metrics")
            .map_err(|error| self.failure(&format!("did not report its metrics ({error})")))?;
        Ok(Metrics::parse(&text))
    }

    fn failure(&self, how: &str) -> Failure {
        let lines = last_lines(&self.spec.dir.join(STDERR_FILE), STDERR_TAIL_LINES);
        // A fatal log line has the whole stack trace after the cause.
        let lines: Vec<String> = lines
            .iter()
            .map(|line| truncate(line, MAX_LINE_CHARS))
            .collect();
        let name = &self.spec.name;
        Failure::Cluster(match lines.is_empty() {
            true => format!("{name} {how}"),
            false => format!("{name} {how}: {}", lines.join("\n  | ")),
        })
    }
}

/// Starts closed-loop clients against these members.
///
/// # Errors
/// The load could not be started.
pub fn start_load_on(
    members: Vec<SocketAddr>,
    shape: LoadShape,
    refusals: Rejections,
) -> Result<RunningLoad, Failure> {
    let config = load::LoadConfig {
        members,
        shape,
        refusals,
    };
    RunningLoad::start(shape.clients, move |hooks| load::run(&config, hooks))
}

/// Waits until every member is ready. After each failed probe, `on_poll` receives the member's index and whether the
/// deadline has passed.
///
/// # Errors
/// `on_poll` failed, or the benchmark was interrupted.
pub fn await_ready(
    members: &[Endpoint],
    interrupt: &Interrupt,
    mut on_poll: impl FnMut(usize, bool) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let deadline = monotonic() + READY_TIMEOUT;
    for (index, member) in members.iter().enumerate() {
        while !member.is_ready() {
            interrupt.check()?;
            on_poll(index, monotonic() >= deadline)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_program_is_searched_as_a_shell_does() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("etcd");
        let none = Program::find(None, dir.path().as_os_str()).expect_err("there is none");
        assert_eq!(none.code(), 2);
        assert!(
            none.to_string().contains("apt-get install etcd-server"),
            "{none}"
        );

        fs::write(&file, "").expect("a file");
        Program::find(None, dir.path().as_os_str()).expect_err("it cannot be run");
        fs::set_permissions(&file, PermissionsExt::from_mode(0o755)).expect("permissions");
        let found = Program::find(None, dir.path().as_os_str()).expect("there it is");
        assert_eq!(found, Program(file.clone()));
        assert_eq!(
            Program::find(Some(&file), "".as_ref()).expect("named"),
            found
        );
        let error = Program::find(Some(dir.path()), "".as_ref()).expect_err("a directory");
        assert!(error.to_string().contains("--etcd"), "{error}");
    }
}
