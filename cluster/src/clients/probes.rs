//! Probes for the leader, readiness and log position, with plain-text output.

use std::io::stdout;
use std::os::fd::AsFd;
use std::rc::Rc;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::time::{interval, timeout};

use super::address::Address;
use super::leaders;
use super::protocol::Protocol;
use crate::exit::{Exit, Failure};
use crate::output::{note, print};

/// Interval between checks of whether stdout has been closed.
const STDOUT_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Prints the leader's address as given on the command line.
///
/// # Errors
/// There is no leader: exit code 1.
pub async fn print_leader<P: Protocol>(
    protocol: &Rc<P>,
    servers: &Rc<[Address]>,
    time_limit: Duration,
) -> Result<Exit, Failure> {
    let leader = leaders::find(protocol, servers);
    let leader = run_probe(leader, time_limit).await?;
    print(&format!("{}\n", servers[leader].text))?;
    Ok(Exit::Success)
}

/// Prints a line whenever the leader changes, and `-` when there is no longer a leader.
///
/// # Errors
/// Stdout was closed, or the login was refused.
pub async fn follow<P: Protocol>(protocol: &Rc<P>, servers: &Rc<[Address]>) -> Failure {
    let changed = |leader: Option<usize>| {
        let leader = leader.map_or("-", |leader| &servers[leader].text);
        print(&format!("{leader}\n"))
    };
    tokio::select! {
        failure = leaders::follow(protocol, servers, changed, report_failure) => failure,
        () = output_closed() => Failure::OutputClosed,
    }
}

/// Returns when the reader of stdout has closed it.
async fn output_closed() {
    let mut ticks = interval(STDOUT_POLL_INTERVAL);
    loop {
        ticks.tick().await;
        let out = stdout();
        let mut files = [PollFd::new(out.as_fd(), PollFlags::empty())];
        // `poll` reports errors and hangups even if no events are requested.
        if poll(&mut files, PollTimeout::ZERO).is_ok_and(|closed| closed > 0) {
            return;
        }
    }
}

/// # Errors
/// The servers are not serving as one cluster: exit code 1.
pub async fn ready<P: Protocol>(
    protocol: &Rc<P>,
    servers: &[Address],
    time_limit: Duration,
) -> Result<Exit, Failure> {
    run_probe(protocol.ready(servers), time_limit).await?;
    Ok(Exit::Success)
}

/// Prints the log position of one server.
///
/// # Errors
/// The server does not report it: exit code 1.
pub async fn position<P: Protocol>(
    protocol: &Rc<P>,
    server: &Address,
    time_limit: Duration,
) -> Result<Exit, Failure> {
    let ask = async {
        let mut connection = protocol.connect(server).await?;
        let position = protocol.log_position(&mut connection).await;
        position.map_err(|error| format!("{}: {error}", server.text))
    };
    let position = run_probe(ask, time_limit).await?;
    print(&format!("{position}\n"))?;
    Ok(Exit::Success)
}

async fn run_probe<T>(
    probe: impl Future<Output = Result<T, String>>,
    time_limit: Duration,
) -> Result<T, Failure> {
    match timeout(time_limit, probe).await {
        Ok(probe) => probe.map_err(|reason| report_failure(&reason)),
        Err(_) => Err(report_failure(&format!("no answer within {time_limit:?}"))),
    }
}

fn report_failure(reason: &str) -> Failure {
    note(&format!(
        "{NEGATIVE_ANSWER}{}",
        paxosctl_text::message(reason)
    ));
    Failure::Told { code: 1 }
}

/// Precedes the reason in the line that a probe prints when its answer is no.
const NEGATIVE_ANSWER: &str = "no: ";

/// The reason that a built-in probe gave in its output, if its answer was no.
pub(crate) fn negative_answer(output: &str) -> Option<&str> {
    output.split_once(NEGATIVE_ANSWER).map(|(_, reason)| reason)
}
