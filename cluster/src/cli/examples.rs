//! The examples at the end of each command's help.

use std::fmt::Write;

use clap::Command;
use clap::builder::styling::Styles;

/// Command lines without the leading `paxosctl`, each with a comment. An example is shown in the help of its command,
/// and of that command's parent.
const EXAMPLES: &str = r#"
run quickstart # the built-in Paxos chat
run redis/split-brain # shows lost writes; needs Redis
run my.yaml --seed 42 # repeat a run's random choices
run my.yaml --runs 20 --jobs 4 # 20 seeds, 4 at a time
run plans/*.yaml --report junit=junit.xml # in CI
run --sim random --for 10m # search in simulation
validate my.yaml # prints errors with line numbers
validate plans/*.yaml # several plans
plan list # the built-in plans
plan show etcd/leader-kill > my.yaml # copy one
plan example etcd # every key, with comments
plan export -o replay.yaml # manual faults as a plan
system list # which systems are installed
system show etcd > my-etcd.yaml # copy a description
system new kv # write kv.yaml
system new --from compose.yaml # start from a Compose file
system check kv.yaml --try # validate it and smoke-test it
check .paxosctl/runs/latest # the most recent run
check --model cas-register history.edn # linearizability
check --model list-append -c serializable history.edn # isolation
explore kv.yaml # search your system for 10 minutes
explore etcd --for 1h --report junit=night.xml # in CI
explore my.yaml --fail-fast # start from a plan
crash sqlite # test crash states for 60 s
crash kv.yaml --for 5m --servers 3 # your own system
commands # one line for each command
up -d # the Paxos chat, in the background
up etcd -d # three etcd servers, in the background
up quickstart --watch # the Paxos chat, with a dashboard
up compose.yaml -d # the services of a Compose file
up redis -d --disk breakable # allow disk faults
down # the only running cluster
down --cluster etcd # one of several
down --all # all that were started in this directory
ps # nodes, the leader and active faults
ps --cluster etcd --json # for scripts
logs # all nodes
logs s1 s2 --tail 20 # the last 20 lines of each
logs kv1 --follow # a Compose service, until Ctrl-C
exec s1 -- etcdctl get x # run a client inside s1
exec s1 -- sh # open a shell
watch # the running cluster
watch .paxosctl/runs/latest # replay the most recent run
report .paxosctl/runs/latest --verbose # all evidence
report .paxosctl/runs/latest --report html=run.html # as a page
report merge parts/* # one verdict for all parts
shrink .paxosctl/runs/latest # minimize the most recent run
keep search --name lost-write # save plans/lost-write.yaml
coverage search --function restore # did it run?
coverage parts --lcov all.lcov # merge and export
export .paxosctl/runs/latest --format edn -o run.edn # for Jepsen
schema > result.schema.json # save the schema
image pull redis:7 # from a registry
image list # the cache
image remove redis:7 # all cached versions
maelstrom test -w echo --bin ./node --time-limit 10 # a first test
maelstrom test -w lin-kv --bin ./node --nemesis partition # faults
completions bash > paxosctl.bash # then source the file
chat --name ann # join as ann
members # who votes
add s4 # a fourth server
remove s2 # shrink the cluster
replace s2 # after `wipe s2`
log compare .paxosctl/clusters/quickstart # do the servers agree?
log dump .paxosctl/clusters/quickstart/s1 # every record of s1
selftest --list # the bugs
selftest # inject each, and check that it is found
bench --clients 1,64 --seconds 3 # throughput and latency
bench failover --kills 5 # failover time
kill s1 s2 # until `heal` or `restart`
kill leader --for 2s # restart it after 2 s
stop s1 --for 5s # restart it after 5 s
restart s1 # start it, stopping it first if it runs
pause leader --for 3s # resume it after 3 s
resume s1 s2 # after `pause s1 s2`
isolate s1 # until `heal s1`
isolate leader --for 5s # force an election
partition "s1 | s2,s3" # the quotes keep | from the shell
partition halves --for 10s # two random halves
delay "s1 <-> s2" --by 150ms --jitter 50ms # both directions
drop "s1 -> s2" # one direction; quote the arrow
drop "leader <-> followers" --probability 30% # packet loss
duplicate "s1 -> s2" --copies 3 # one direction
reorder "s1 <-> s2" --within 20ms # both directions
refuse "s1 -> s2" --for 5s # connection refused
reset "s1 <-> s2" --for 1s # connection reset
bandwidth "leader -> followers" --to 1MB/s # per link
clock s1 --jump -30s # set it back
clock s1 s2 --rate 1.5 --for 10s # let them run fast
slow-disk s1 --by 200ms # every sync takes longer
fail-fsync s1 --for 2s # restart it after 2 s
disk-full s1 --for 10s # writes fail with ENOSPC
fail-read s1 --for 10s # reads fail with EIO
fail-write s1 --probability 10% # some writes fail with EIO
hang-disk leader --for 30s # it keeps running, but cannot write
new-address s2 --for 2s # restart it at another address
fail-lookup s2 --for 10s # other nodes cannot resolve s2
stale-lookup s2 --for 10s # they get its previous address
respond payments --status 429 --for 10s # its HTTP calls get 429
torn-write s1 --for 2s # restart it after 2 s
flip-byte s1 --for 2s # restart it after 2 s
wipe s1 --for 2s # restart it with an empty disk
roll-back s1 --for 2s # restart it with its initial data
power-off servers --for 2s # all at once
mode s2 a:5 # delay accepts by 5 s
do promote s2 # if the system defines `promote`
heal # everything
heal s1 # only the faults of s1
"#;

const EXIT_CODES: &str = "  0  every check passed, or was violated as the plan expects
  1  a check was violated
  2  usage error or invalid plan
  3  the cluster could not be run
  4  inconclusive
  129, 130, 143  interrupted by SIGHUP, SIGINT or SIGTERM";

/// Each example's command line and comment.
fn examples() -> impl Iterator<Item = (&'static str, &'static str)> {
    EXAMPLES.lines().filter_map(|line| line.split_once(" # "))
}

/// Appends its examples to the help of a top-level command and of its subcommands.
pub(super) fn attach(command: Command) -> Command {
    let parent = command.get_name().to_owned();
    let command = command.mut_subcommands(|inner| {
        let path = format!("{parent} {}", inner.get_name());
        with_examples(inner, &path)
    });
    with_examples(command, &parent)
}

fn with_examples(command: Command, path: &str) -> Command {
    let is_own = |line: &str| {
        let rest = line.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let own = || examples().filter(|(line, _)| is_own(line));
    let Some(width) = own().map(|(line, _)| line.len()).max() else {
        return command;
    };
    let styles = Styles::styled();
    let header = styles.get_header();
    let mut text = format!("{header}Examples:{header:#}");
    for (line, comment) in own() {
        // Comments are aligned as far as 80 columns allow.
        let width = width.min(65usize.saturating_sub(comment.len()));
        let _ = write!(text, "\n  paxosctl {line:<width$}  # {comment}");
    }
    if path == "run" {
        let _ = write!(text, "\n\n{header}Exit codes:{header:#}\n{EXIT_CODES}");
    }
    command.after_help(text)
}
