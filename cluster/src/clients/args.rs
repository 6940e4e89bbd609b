//! Command-line arguments of `speak`.

use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use paxosctl_engine::plan::{parse_duration, parse_http_matchers};
use paxosctl_engine::system::ResponseMatchers;

use super::operation::Model;

/// Closing text of `speak --help`.
pub const EXAMPLE: &str = r#"The client reads one JSON request per line and prints one response per line, until its input closes:

  $ paxosctl speak etcd 127.0.0.1:2379
  {"type":"ready","concurrency":1}
  {"id":1,"f":"write","key":"x","value":3}        <- typed
  {"id":1,"type":"ok"}
  {"id":2,"f":"read","key":"x"}                   <- typed
  {"id":2,"type":"ok","value":3}

`ok` means that the operation took effect, `fail` that it never will, and `info` that the outcome is
unknown. Nothing that may have taken effect is retried. The operations depend on --model:

  register  read, write, delete, cas with "value":[from,to]; null is absent
  set       add, remove, read
  log       append, read
  queue     enqueue, dequeue
  counter   add, read
  mutex     acquire, which returns a fencing token; release
  bank      transfer with "value":{"from":0,"to":1,"amount":5}, read

  list-append   txn with "value":[["r","x",null],["append","y",4]], which returns the values read
  rw-register   txn with steps such as ["w","y",4]
  long-fork     as rw-register
  unique-ids    generate
  watch         send, read, poll with "value":{"watches":[{"id":1,"from":1}]}

With --who-leads, --ready or --position, the client runs one query instead.
Your own system needs a program with this line protocol, `speak http` if it has an HTTP API, or
`speak command` if it has a command-line client.

Logins and TLS are set in the environment:

  PAXOSCTL_USER, PAXOSCTL_PASSWORD, PAXOSCTL_DATABASE
  PAXOSCTL_TLS=1, PAXOSCTL_TLS_CA, PAXOSCTL_TLS_CERT, PAXOSCTL_TLS_KEY, PAXOSCTL_TLS_SERVER_NAME"#;

/// Closing text of `speak http --help`.
const HTTP_EXAMPLE: &str = r#"For example, with values below /kv:

  $ paxosctl speak http s1:8080 --read 'GET /kv/{key}' --write 'PUT /kv/{key} {value}' \
      --cas 'POST /kv/{key}/cas {"old":{from},"new":{to}}'

{key}, {value}, {from} and {to} are text in a path, and JSON in a body.

By default, 2xx is success and 404 means absent. Other 4xx, 307 and 308 are definite failures. 202,
other redirects, 408, 5xx, and a body with an `error` leave the outcome unknown. Matchers override this:

  --ok '{status: [202, 303]}'                 for all operations
  --ok '{write: {has: {/state: stored}}}'     for one: a JSON pointer and its value
  --failed '[{has: /results/0/error}, {status: 503, contains: busy}]'     any of several

With --talk-to leader, the next operation goes to the target of a redirect, or after an error to the
next server."#;

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "there is one of it in a process")]
pub enum SpeakCommand {
    /// etcd 3.4 or later, through its HTTP/JSON gateway
    Etcd(EtcdArgs),
    /// Redis, standalone, with Sentinel or as a cluster; also reads REDISCLI_AUTH
    Redis(RedisArgs),
    /// NATS JetStream; also reads NATS_USER and NATS_PASSWORD
    Nats(NatsArgs),
    /// PostgreSQL; also reads PGUSER, PGPASSWORD and PGDATABASE
    Postgres {
        #[command(flatten)]
        typed: SqlArgs,
        /// How to treat the warning that a commit may not have reached a synchronous replica
        #[arg(long, value_enum, default_value_t = Warnings::Heed)]
        warnings: Warnings,
    },
    /// MariaDB, standalone or with Galera; the default user is root
    Mariadb(SqlArgs),
    /// ZooKeeper; sessions are resumed after a reconnect, except those for locks
    Zookeeper {
        #[command(flatten)]
        speak: SpeakArgs,
        #[command(flatten)]
        lock: LockArgs,
    },
    /// RabbitMQ quorum queues; also reads RABBITMQ_USER and RABBITMQ_PASSWORD
    Rabbitmq(SpeakArgs),
    /// The chat's servers as `paxosctl crash` starts them
    #[command(hide = true)]
    Chat(SpeakArgs),
    /// A program behind `paxosctl serve`, such as a wrapper around an embedded database
    Lines(SpeakArgs),
    /// Your own HTTP API, with one request template per operation
    #[command(after_long_help = HTTP_EXAMPLE)]
    Http(HttpArgs),
    /// A command-line client, with one command per operation
    Command(CommandArgs),
}

/// Options of every built-in client.
#[derive(Debug, Args)]
pub struct SpeakArgs {
    /// The servers, in order: s1:2379 s2:2379, or s1:2379,s2:2379
    #[arg(required = true, value_name = "ADDRESS", value_delimiter = ',')]
    pub addresses: Vec<String>,
    /// The workload, which determines the operations
    #[arg(long, value_enum, default_value_t = Model::Register)]
    pub model: Model,
    /// Number of concurrent operations, each on its own connection
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub concurrency: u32,
    /// The client's assigned server, one of the addresses [default: the first]
    #[arg(long, value_name = "ADDRESS")]
    pub own: Option<String>,
    /// The server that receives the operations; the leader is looked up again only after a failure
    #[arg(long, value_enum, default_value_t = TalkTo::Own)]
    pub talk_to: TalkTo,
    /// The server that receives read-only operations, over a second connection of the same session [default: the
    /// connection of --talk-to]
    #[arg(long, value_enum, value_name = "SERVER")]
    pub read_from: Option<ReadFrom>,
    /// Time after which an operation's outcome is unknown
    #[arg(long, value_name = "TIME", default_value = "4.5s", value_parser = parse_time)]
    pub timeout: Duration,
    /// Print the leader's address and exit; exit code 1 if there is no leader
    #[arg(long, group = "question")]
    pub who_leads: bool,
    /// Keep running, and print each change of leader: an address, or `-` for none
    #[arg(long, requires = "who_leads")]
    pub follow: bool,
    /// Exit 0 if all servers serve as one cluster, otherwise 1 with the reason
    #[arg(long, group = "question")]
    pub ready: bool,
    /// Print the server's replication progress as a number, and exit
    #[arg(long, group = "question")]
    pub position: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum TalkTo {
    Own,
    Leader,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum ReadFrom {
    /// A server other than the one that receives the writes
    Replica,
    /// The assigned server, even if it receives the writes
    Own,
    /// The leader
    Leader,
}

#[derive(Debug, Args)]
pub struct EtcdArgs {
    #[command(flatten)]
    pub speak: SpeakArgs,
    /// Read consistency: a serializable read is served by one member and may be stale
    #[arg(long, value_enum, default_value_t = Reads::Linearizable)]
    pub reads: Reads,
    #[command(flatten)]
    pub lock: LockArgs,
}

#[derive(Debug, Args)]
pub struct LockArgs {
    /// Time after which an unreleased lock expires. etcd and Redis never renew it; in ZooKeeper it is the session
    /// timeout, which each request of the holder renews
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_duration)]
    pub ttl: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Reads {
    Linearizable,
    Serializable,
}

#[derive(Debug, Args)]
pub struct RedisArgs {
    #[command(flatten)]
    pub speak: SpeakArgs,
    /// The sentinels to ask for the master: s1:26379,s2:26379 [default: ask the servers]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    pub sentinels: Vec<String>,
    /// Replicas that must acknowledge each write (WAIT); with fewer, the outcome is unknown
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub wait: u32,
    #[command(flatten)]
    pub lock: LockArgs,
}

#[derive(Debug, Args)]
pub struct NatsArgs {
    #[command(flatten)]
    pub speak: SpeakArgs,
    /// Number of replicas of a new stream [default: 3 in a cluster, else 1]
    #[arg(long, value_name = "N")]
    pub replicas: Option<u32>,
    /// How long a new stream keeps its messages, such as 1h [default: unlimited]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub max_age: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Warnings {
    /// The outcome is unknown
    Heed,
    /// The commit succeeded, as for an application that checks only errors
    Ignore,
}

#[derive(Debug, Args)]
pub struct SqlArgs {
    #[command(flatten)]
    pub speak: SpeakArgs,
    /// Isolation level of multi-step transactions [default: the server's]
    #[arg(long, value_enum, value_name = "LEVEL")]
    pub isolation: Option<Isolation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl Isolation {
    /// The level's name in SQL.
    pub fn in_sql(self) -> &'static str {
        match self {
            Isolation::ReadUncommitted => "read uncommitted",
            Isolation::ReadCommitted => "read committed",
            Isolation::RepeatableRead => "repeatable read",
            Isolation::Serializable => "serializable",
        }
    }
}

#[derive(Debug, Args)]
pub struct HttpArgs {
    #[command(flatten)]
    pub speak: SpeakArgs,
    #[command(flatten)]
    pub api: ApiArgs,
}

#[derive(Debug, Args)]
pub struct ApiArgs {
    /// The request that reads, such as 'GET /{key}'; 404 means absent
    #[arg(long, value_name = "REQUEST")]
    pub read: Option<String>,
    /// The request that writes, such as 'PUT /{key} {value}'
    #[arg(long, value_name = "REQUEST")]
    pub write: Option<String>,
    /// The request that deletes a key; it also writes null, in place of the --write request
    #[arg(long, value_name = "REQUEST")]
    pub delete: Option<String>,
    /// The request that writes {to} if the value is {from}; 404, 409 and 412 mean a mismatch
    #[arg(long, value_name = "REQUEST")]
    pub cas: Option<String>,
    /// The request that adds {value} to a set or a counter
    #[arg(long, value_name = "REQUEST")]
    pub add: Option<String>,
    /// The request that removes {value} from a set
    #[arg(long, value_name = "REQUEST")]
    pub remove: Option<String>,
    /// The request that appends {value} to a log
    #[arg(long, value_name = "REQUEST")]
    pub append: Option<String>,
    /// The request that puts {value} into a queue
    #[arg(long, value_name = "REQUEST")]
    pub enqueue: Option<String>,
    /// The request that takes a value out of a queue; 404 means empty
    #[arg(long, value_name = "REQUEST")]
    pub dequeue: Option<String>,
    /// JSON pointer to the value in a response, such as /node/value [default: the whole body]
    #[arg(
        long,
        value_name = "POINTER",
        default_value = "",
        hide_default_value = true
    )]
    pub answer: String,
    /// A header for every request, such as 'Content-Type: application/json'
    #[arg(long, value_name = "HEADER")]
    pub header: Vec<String>,
    /// Status codes above 499 that mean that the operation did not take effect
    #[arg(long, value_name = "CODES", value_delimiter = ',')]
    pub fails: Vec<u16>,
    /// Matcher for responses that mean success: '{status: [200, 201], has: /results/0}'
    #[arg(long, value_name = "MATCHER", value_parser = |text: &str| parse_matchers("ok", text))]
    pub ok: Option<ResponseMatchers>,
    /// Matcher for responses that mean a definite failure
    #[arg(long, value_name = "MATCHER", value_parser = |text: &str| parse_matchers("failed", text))]
    pub failed: Option<ResponseMatchers>,
}

impl ApiArgs {
    pub fn by_name(&self) -> [(&'static str, Option<&String>); 9] {
        [
            ("read", self.read.as_ref()),
            ("write", self.write.as_ref()),
            ("delete", self.delete.as_ref()),
            ("cas", self.cas.as_ref()),
            ("add", self.add.as_ref()),
            ("remove", self.remove.as_ref()),
            ("append", self.append.as_ref()),
            ("enqueue", self.enqueue.as_ref()),
            ("dequeue", self.dequeue.as_ref()),
        ]
    }
}

#[derive(Debug, Args)]
pub struct CommandArgs {
    /// The workload, which determines the operations
    #[arg(long, value_enum, default_value_t = Model::Register)]
    model: Model,
    /// Number of concurrent commands
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    concurrency: u32,
    /// Time after which a command is killed, and its outcome is unknown
    #[arg(long, value_name = "TIME", default_value = "4.5s", value_parser = parse_time)]
    timeout: Duration,
    #[command(flatten)]
    pub templates: CommandTemplates,
}

impl CommandArgs {
    /// The options of a client with one server. Its address is not used, since the commands name their servers.
    pub fn speak_args(&self) -> SpeakArgs {
        SpeakArgs {
            addresses: vec!["0.0.0.0".to_owned()],
            model: self.model,
            concurrency: self.concurrency,
            own: None,
            talk_to: TalkTo::Own,
            read_from: None,
            timeout: self.timeout,
            who_leads: false,
            follow: false,
            ready: false,
            position: false,
        }
    }
}

#[derive(Debug, Default, Args)]
pub struct CommandTemplates {
    /// The command that prints the value of {key}, or the elements of a collection; no output means absent
    #[arg(long, value_name = "COMMAND")]
    pub read: Option<String>,
    /// The command that writes {value}
    #[arg(long, value_name = "COMMAND")]
    pub write: Option<String>,
    /// The command that deletes {key}; it also writes null, in place of --write
    #[arg(long, value_name = "COMMAND")]
    pub delete: Option<String>,
    /// The command that writes {to} if the value is {from}
    #[arg(long, value_name = "COMMAND")]
    pub cas: Option<String>,
    /// The command that adds {value} to a set or a counter
    #[arg(long, value_name = "COMMAND")]
    pub add: Option<String>,
    /// The command that removes {value} from a set
    #[arg(long, value_name = "COMMAND")]
    pub remove: Option<String>,
    /// The command that appends {value} to a log
    #[arg(long, value_name = "COMMAND")]
    pub append: Option<String>,
    /// The command that puts {value} into a queue
    #[arg(long, value_name = "COMMAND")]
    pub enqueue: Option<String>,
    /// The command that takes a value out of a queue and prints it
    #[arg(long, value_name = "COMMAND")]
    pub dequeue: Option<String>,
    /// The command that prints a unique id
    #[arg(long, value_name = "COMMAND")]
    pub generate: Option<String>,
    /// JSON pointer to the value in the output, such as /node/value [default: the whole output]
    #[arg(
        long,
        value_name = "POINTER",
        default_value = "",
        hide_default_value = true
    )]
    pub answer: String,
    /// Matcher for commands that succeeded [default: exit code 0]
    #[arg(long, value_name = "MATCHER", value_parser = |text: &str| parse_matchers("ok", text))]
    pub ok: Option<ResponseMatchers>,
    /// Matcher for commands that definitely had no effect: '{exit: 1, contains: refused}'
    #[arg(long, value_name = "MATCHER", value_parser = |text: &str| parse_matchers("failed", text))]
    pub failed: Option<ResponseMatchers>,
}

impl CommandTemplates {
    pub fn by_name(&self) -> [(&'static str, Option<&String>); 10] {
        [
            ("read", self.read.as_ref()),
            ("write", self.write.as_ref()),
            ("delete", self.delete.as_ref()),
            ("cas", self.cas.as_ref()),
            ("add", self.add.as_ref()),
            ("remove", self.remove.as_ref()),
            ("append", self.append.as_ref()),
            ("enqueue", self.enqueue.as_ref()),
            ("dequeue", self.dequeue.as_ref()),
            ("generate", self.generate.as_ref()),
        ]
    }
}

fn parse_matchers(option: &str, text: &str) -> Result<ResponseMatchers, String> {
    parse_http_matchers(option, text).map_err(|errors| errors.to_string())
}

/// A positive duration as in a plan, or seconds without a unit.
fn parse_time(text: &str) -> Result<Duration, String> {
    let (number, unit) = match text.strip_suffix("ms") {
        Some(number) => (number, 1e-3),
        None => (text.strip_suffix('s').unwrap_or(text), 1.0),
    };
    let time = number.parse().map(|number: f64| number * unit);
    match time.map(Duration::try_from_secs_f64) {
        Ok(Ok(time)) if !time.is_zero() => Ok(time),
        Err(_) => parse_duration(text).and_then(|time| parse_time(&time.as_secs_f64().to_string())),
        _ => Err(format!("`{text}` is not a time such as 4.5s or 300ms")),
    }
}

/// Parses command-line options into `ApiArgs`.
#[cfg(test)]
pub fn api(options: &[&str]) -> ApiArgs {
    use clap::FromArgMatches;
    let command = ApiArgs::augment_args(clap::Command::new("http").no_binary_name(true));
    let matches = command.try_get_matches_from(options);
    let matches = matches.unwrap_or_else(|error| panic!("{error}"));
    ApiArgs::from_arg_matches(&matches).expect("all of them are options")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        assert_eq!(parse_time("4.5s"), Ok(Duration::from_millis(4500)));
        assert_eq!(parse_time("300ms"), Ok(Duration::from_millis(300)));
        assert_eq!(parse_time("2"), Ok(Duration::from_secs(2)));
        assert_eq!(parse_time("5m"), Ok(Duration::from_secs(300)));
        for invalid in ["", "s", "-1s", "0s", "5x", "nan", "1e99"] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }
}
