//! Classifies the error replies of Redis.

use paxosctl_calls::resp::{error_code, is_unavailable};

use super::super::login::refused;
use super::super::resp::Reply;
use super::super::stream::OpError;

/// Prefixes of errors about the login or its permissions. The command was not executed.
const LOGIN_ERRORS: &[&str] = &[
    "NOAUTH ",
    "WRONGPASS ",
    "NOPERM ",
    "ERR invalid password",
    "ERR Protocol error: unauthenticated",
];
/// Prefixes of errors that are raised before anything is written
/// (<https://redis.io/docs/latest/develop/reference/errors/>). Any other error may follow a write: `UNBLOCKED` ends a
/// `WAIT`, and servers that replicate before they respond have errors of their own, such as `TIMEOUT`. The errors in
/// this list are caused by the request.
const REQUEST_ERRORS: &[&str] = &[
    "WRONGTYPE ",
    "CROSSSLOT ",
    "EXECABORT ",
    "ERR unknown command",
    "ERR wrong number of arguments",
    "ERR syntax error",
    "ERR value is not an integer",
    "ERR increment or decrement would overflow",
    "ERR string exceeds maximum",
    "ERR AUTH <password> called without any password",
    "ERR Client sent AUTH, but no password is set",
];

/// Whether an error also precedes any write, but another server may not return it.
pub fn is_server_error(reason: &str) -> bool {
    match error_code(reason.as_bytes()) {
        "MOVED" | "ASK" | "TRYAGAIN" => true,
        // Some other servers return these codes after a write, such as after waiting for replicas in vain.
        "OOM" => reason.starts_with("OOM command not allowed"),
        "NOREPLICAS" => reason.starts_with("NOREPLICAS Not enough good "),
        _ => is_unavailable(reason.as_bytes()),
    }
}

/// Converts an error reply into a classified error.
pub fn into_result(reply: Reply) -> Result<Reply, OpError> {
    let Reply::Error(reason) = reply else {
        return Ok(reply);
    };
    // Before Redis 7, a script's errors were wrapped: `ERR Error running script (…): @user_script: 1: -READONLY …`
    let cause = match reason.starts_with("ERR Error running script") {
        true => reason.rsplit(": -").next().unwrap_or_default(),
        false => reason.as_str(),
    };
    let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|prefix| cause.starts_with(prefix));
    if has_prefix(LOGIN_ERRORS) {
        return Err(refused(reason));
    }
    Err(match (has_prefix(REQUEST_ERRORS), is_server_error(cause)) {
        (true, _) => OpError::Rejected(reason),
        (_, true) => OpError::Failed(reason),
        _ => OpError::Indeterminate(reason),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_a_failure_only_if_it_comes_before_the_write() {
        let classify =
            |reason: &str| into_result(Reply::Error(reason.into())).expect_err("an error");
        for reason in [
            "WRONGTYPE Operation against a key holding the wrong kind of value",
            "CROSSSLOT Keys in request don't hash to the same slot",
            "ERR unknown command 'SADD', with args beginning with: 'x'",
            "ERR wrong number of arguments for 'set' command",
        ] {
            assert!(matches!(classify(reason), OpError::Rejected(_)), "{reason}");
        }
        for reason in [
            "MOVED 3999 127.0.0.1:6381",
            "CLUSTERDOWN The cluster is down",
            "TRYAGAIN Multiple keys request during rehashing of slot",
            "OOM command not allowed when used memory > 'maxmemory'.",
            "NOREPLICAS Not enough good slaves to write.",
            "READONLY You can't write against a read only replica. script: f, on @user_script:1.",
            "ERR Error running script (call to f): @user_script:1: @user_script: 1: -READONLY You can't",
        ] {
            assert!(matches!(classify(reason), OpError::Failed(_)), "{reason}");
        }
        for reason in [
            "TIMEOUT not committed yet",
            "ERR timeout",
            "ERR",
            "NOREPLICAS 0 of 1 acknowledged it in time",
            "UNBLOCKED client unblocked via CLIENT UNBLOCK",
            "ERR Error running script (call to f): @user_script:1: out of time",
        ] {
            assert!(
                matches!(classify(reason), OpError::Indeterminate(_)),
                "{reason}"
            );
        }
    }
}
