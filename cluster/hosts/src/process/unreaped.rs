//! Accounts for the CPU time of the processes that die with a host. The kernel reaps them itself, so `getrusage` never includes them.

use std::fs;
use std::sync::Mutex;
use std::time::Duration;

use super::ProcStat;

static TOTAL: Mutex<Duration> = Mutex::new(Duration::ZERO);

/// The CPU time of the processes that were left in the hosts which this process has ended.
pub fn unreaped_cpu_time() -> Duration {
    *TOTAL.lock().expect("no holder panics")
}

/// Adds the processes below a host's init process. It must be stopped, so that it reaps none of them meanwhile.
pub(crate) fn count_unreaped(init: u32) {
    let time = descendants_cpu_time(init);
    *TOTAL.lock().expect("no holder panics") += time;
}

fn descendants_cpu_time(pid: u32) -> Duration {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let lists =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
    let children: String = lists.collect();
    let children = children
        .split_whitespace()
        .filter_map(|child| child.parse().ok());
    let with_descendants = |child| {
        let stat = ProcStat::read(child)?;
        Some(stat.cpu + stat.reaped_cpu + descendants_cpu_time(child))
    };
    children.filter_map(with_descendants).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::process::{Command, Stdio};

    #[test]
    fn a_running_descendant_counts_with_the_children_that_it_has_reaped() {
        let busy = "until read -r _ _ _ _ _ _ _ _ _ _ _ _ _ ticks _ </proc/self/stat && [ $ticks -ge 3 ]; do :; done";
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("( ({busy}); echo; read -r _ ); :")]);
        let shell = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut shell = shell.expect("a shell");
        let output = shell.stdout.as_mut().expect("a pipe");
        output.read_exact(&mut [0]).expect("a line");
        assert!(descendants_cpu_time(shell.id()) >= Duration::from_millis(20));
        shell.wait().expect("it ends with its input");
    }
}
