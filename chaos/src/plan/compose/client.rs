//! Guesses how clients reach the servers: the protocol, the port and the login.
//!
//! The variables are those of Docker's official images, of Bitnami's, and of Patroni and Spilo.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use serde_json::json;

use crate::plan::files;
use crate::system::{
    Claim, ClientAccess, Description, MountSource, NodeOptions, Overrides, ProtocolSpec, builtins,
    escape_braces,
};
use crate::workload::Model;

/// Substrings of image names for which paxosctl has a built-in client, with the protocol.
pub(super) const KNOWN_IMAGES: [(&str, &str); 17] = [
    ("etcd", "etcd"),
    ("redis", "redis"),
    ("valkey", "redis"),
    ("keydb", "redis"),
    ("dragonfly", "redis"),
    ("nats", "nats"),
    ("postgres", "postgres"),
    ("patroni", "postgres"),
    ("spilo", "postgres"),
    ("timescale", "postgres"),
    ("citus", "postgres"),
    ("postgis", "postgres"),
    ("pgvector", "postgres"),
    ("mariadb", "mariadb"),
    ("galera", "mariadb"),
    ("zookeeper", "zookeeper"),
    ("rabbitmq", "rabbitmq"),
];

/// Variables with the login of a system that has no built-in client. A custom client gets them under the same names.
const OTHER_LOGIN_VARIABLES: &str = "MYSQL_ROOT_PASSWORD MYSQL_USER MYSQL_PASSWORD MYSQL_DATABASE \
    MONGO_INITDB_ROOT_USERNAME MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD CLICKHOUSE_USER CLICKHOUSE_PASSWORD \
    CASSANDRA_USER CASSANDRA_PASSWORD COUCHDB_USER COUCHDB_PASSWORD ELASTIC_PASSWORD MINIO_ROOT_USER \
    MINIO_ROOT_PASSWORD NEO4J_AUTH";

/// The programs of the servers whose flags are read.
const SERVER_PROGRAMS: &str = "redis-server valkey-server keydb-server redis-stack-server redis-sentinel \
    valkey-sentinel dragonfly postgres postmaster mariadbd mariadbd-safe mysqld mysqld_safe etcd nats-server gnatsd";

/// Programs that connect to a server, and have flags of the same names.
const CLIENT_PROGRAMS: &str = "redis-cli valkey-cli keydb-cli psql pg_isready pg_basebackup pg_rewind pg_dump \
    pg_restore pg_receivewal createdb createuser repmgr mysql mysqladmin mariadb-admin etcdctl";

/// Limit for a mounted configuration file or secret.
const MAX_CONFIG_BYTES: u64 = 1 << 20;

/// The protocol of the first of `names` that is a known image.
pub(super) fn protocol(names: &[&str]) -> Option<&'static str> {
    let known = |name: &&str| {
        // The repository's own name says more than its registry, namespace or tag.
        let own = name.rsplit('/').next()?.split(':').next()?;
        let find = |name: &str| KNOWN_IMAGES.iter().find(|(part, _)| name.contains(part));
        find(own).or_else(|| find(name))
    };
    names.iter().find_map(known).map(|(_, protocol)| *protocol)
}

/// The default workload and its claim, from the first built-in description whose client speaks `protocol`.
pub(super) fn default_workload(protocol: &str) -> Option<(Model, Claim)> {
    static SYSTEMS: LazyLock<Vec<Description>> = LazyLock::new(|| {
        let systems = builtins().iter().filter_map(|it| it.description().ok());
        systems.collect()
    });
    let mut systems = SYSTEMS.iter();
    let spec = ProtocolSpec::find(protocol)?;
    let system = systems.find(|it| ProtocolSpec::from_command(&it.client) == Some(spec))?;
    Some((*system.workloads.first()?, system.claims))
}

/// The places where a server's settings may be.
pub(super) struct ServerSettings<'a> {
    server: &'a Overrides,
    env: BTreeMap<&'a str, String>,
    /// The words of the command, with those of any script in it, and of variables that hold arguments.
    words: Vec<String>,
    /// The words that are arguments of the server's own program.
    arguments: Vec<String>,
}

fn unescape(text: &str) -> String {
    text.replace(&escape_braces("{"), "{")
}

fn unquote(word: &str) -> &str {
    word.trim_matches(['"', '\''])
}

/// The options that may name another node or reveal a replica, each as one text.
fn option_texts(options: &NodeOptions) -> impl Iterator<Item = String> + use<> {
    let values = [
        json!(options.domainname),
        json!(options.extra_addresses),
        json!(options.extra_hosts),
        json!(options.local_image.as_ref().filter(|it| it.build.is_some())),
        json!(options.networks),
        json!(options.post_start),
        json!(options.service),
    ];
    let values = values.into_iter().filter(|value| !value.is_null());
    values.map(|value| unescape(&value.to_string()))
}

impl<'a> ServerSettings<'a> {
    pub fn new(server: &'a Overrides) -> ServerSettings<'a> {
        let env = server.env.iter().flatten();
        let env = env.map(|(name, value)| (name.as_str(), unescape(value)));
        let env: BTreeMap<&str, String> = env.collect();
        let commands = server.start.iter().flatten().map(|it| &it.command);
        let commands = server.container.entrypoint.iter().chain(commands);
        let args = commands.flat_map(|it| &it.0).map(|it| unescape(it));
        let mut commands: Vec<Vec<String>> = Vec::new();
        for arg in args {
            let mut current = commands.pop().unwrap_or_default();
            // A flag's value is one word, whatever it contains.
            let is_value =
                (current.last()).is_some_and(|last| last.starts_with("--") && last != "--");
            let mut parts = match is_value && !arg.starts_with("--") {
                true => vec![vec![arg]].into_iter(),
                false => script_commands(&arg).into_iter(),
            };
            current.extend(parts.next().unwrap_or_default());
            commands.push(current);
            commands.extend(parts);
        }
        let (mut words, mut arguments) = (commands.concat(), server_arguments(&commands));
        for name in ["REDIS_ARGS", "REDIS_EXTRA_FLAGS", "VALKEY_EXTRA_FLAGS"] {
            let extra = env.get(name).map(|it| script_commands(it).concat());
            words.extend(extra.iter().flatten().cloned());
            arguments.extend(extra.into_iter().flatten());
        }
        ServerSettings {
            server,
            env,
            words,
            arguments,
        }
    }

    /// Every setting as a text: the command, the options, each variable as `NAME=value`, and each mounted file without
    /// its comments.
    pub fn texts(&self) -> Vec<String> {
        let variables = self
            .env
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let named = self.words.iter().chain(self.env.values());
        let paths: BTreeSet<&String> = self.server.container.mounts.keys().chain(named).collect();
        let files = paths.into_iter().filter_map(|path| self.mounted_text(path));
        let files = files.map(|text| {
            let lines = text
                .lines()
                .filter(|line| !line.trim_start().starts_with('#'));
            lines.collect::<Vec<_>>().join("\n")
        });
        option_texts(&self.server.options)
            .chain(variables)
            .chain(files)
            .chain([self.words.join(" ")])
            .collect()
    }

    /// The first of these variables that is set, directly or as `NAME_FILE`.
    fn variable(&self, names: &str) -> Option<String> {
        names.split(' ').find_map(|name| {
            let in_file = || {
                let text = self.mounted_text(self.env.get(format!("{name}_FILE").as_str())?)?;
                Some(text.trim_end().to_owned())
            };
            let value = self.env.get(name).cloned().or_else(in_file);
            value.filter(|value| !value.is_empty())
        })
    }

    /// The content of a mounted file, by its path in the image.
    fn mounted_text(&self, path: &str) -> Option<String> {
        let mut mounts = self.server.container.mounts.iter().rev();
        let (mount, below) =
            mounts.find_map(|(to, mount)| Some((mount, Path::new(path).strip_prefix(to).ok()?)))?;
        let source = match &mount.from {
            MountSource::Path(source) => source,
            MountSource::Inline(text) => return Some(text.clone()),
            MountSource::Tmpfs | MountSource::Template(_) => return None,
        };
        let from: std::path::PathBuf = Path::new(source).join(below).components().collect();
        let bytes = files::read(&from, MAX_CONFIG_BYTES).ok();
        String::from_utf8(bytes.filter(|_| from.is_absolute())?).ok()
    }

    /// The value of the last of these flags, as `--flag value` or `--flag=value`. A shell variable is expanded.
    fn flag(&self, flags: &str) -> Option<String> {
        let value = self
            .arguments
            .iter()
            .enumerate()
            .rev()
            .find_map(|(at, word)| {
                let (name, value) = match word.split_once('=') {
                    Some((name, value)) => (name, Some(value)),
                    None => (
                        word.as_str(),
                        self.arguments.get(at + 1).map(String::as_str),
                    ),
                };
                value.filter(|_| flags.split(' ').any(|flag| flag == name))
            })?;
        let variable = value
            .strip_prefix('$')
            .map(|it| it.trim_matches(['{', '}']));
        let expanded = variable.and_then(|name| self.variable(name));
        let value = expanded.unwrap_or_else(|| value.to_owned());
        (!value.is_empty() && !value.starts_with("--")).then_some(value)
    }

    /// The value of a directive in a mounted Redis configuration file that the command names.
    fn directive(&self, name: &str) -> Option<String> {
        let paths = self.words.iter().filter(|word| word.ends_with(".conf"));
        let workdir = Path::new(self.server.container.workdir.as_deref().unwrap_or("/data"));
        let mut texts = paths.filter_map(|path| self.mounted_text(workdir.join(path).to_str()?));
        texts.find_map(|text| {
            let mut settings = text
                .lines()
                .filter_map(|line| line.trim().split_once([' ', '\t']));
            let (_, value) = settings.rfind(|(key, _)| key.eq_ignore_ascii_case(name))?;
            Some(unquote(value.trim()).to_owned()).filter(|value| !value.is_empty())
        })
    }

    fn redis_setting(&self, name: &str) -> Option<String> {
        (self.flag(&format!("--{name}"))).or_else(|| self.directive(name))
    }

    /// The TLS port of a Redis server whose plaintext port is disabled.
    pub fn redis_tls_only_port(&self) -> Option<String> {
        let is_disabled = self.redis_setting("port")? == "0";
        self.redis_setting("tls-port").filter(|_| is_disabled)
    }

    /// The client port, if the server's settings name one.
    pub fn port(&self, protocol: &str) -> Option<u16> {
        let value = match protocol {
            "redis" => (self.redis_tls_only_port())
                .or_else(|| self.redis_setting("port"))
                .or_else(|| self.variable("REDIS_PORT_NUMBER VALKEY_PORT_NUMBER")),
            "postgres" => (self.flag("-p --port port"))
                .or_else(|| self.variable("PGPORT POSTGRESQL_PORT_NUMBER")),
            "mariadb" => (self.flag("--port"))
                .or_else(|| self.variable("MYSQL_TCP_PORT MARIADB_PORT_NUMBER")),
            "etcd" => (self.flag("--listen-client-urls -listen-client-urls"))
                .or_else(|| self.variable("ETCD_LISTEN_CLIENT_URLS")),
            "nats" => self.flag("-p --port -port"),
            "zookeeper" => self.variable("ZOOKEEPER_CLIENT_PORT ZOO_PORT ZOO_PORT_NUMBER"),
            "rabbitmq" => self.variable("RABBITMQ_NODE_PORT RABBITMQ_NODE_PORT_NUMBER"),
            _ => None,
        }?;
        let first_url = value.split(',').next()?;
        let port = first_url.rsplit(':').next()?.trim_end_matches('/');
        port.parse().ok().filter(|port| *port > 0)
    }

    /// The login that the server is set up with. `protocol` is `None` for a custom client.
    pub fn login(&self, protocol: Option<&str>) -> ClientAccess {
        let account = |user: Option<String>, password: Option<String>| {
            password.map(|password| (user, password))
        };
        let named = |users, default: &str| Some(self.variable(users).unwrap_or(default.to_owned()));
        let mut access = ClientAccess::default();
        let account = match protocol {
            Some("redis") => account(None, self.redis_password()),
            Some("postgres") => {
                let users = "POSTGRES_USER POSTGRESQL_USERNAME POSTGRESQL_USER POSTGRES_USERNAME \
                             PATRONI_SUPERUSER_USERNAME PGUSER_SUPERUSER";
                let passwords = "POSTGRES_PASSWORD POSTGRESQL_PASSWORD PATRONI_SUPERUSER_PASSWORD \
                                 PGPASSWORD_SUPERUSER";
                // With `trust` authentication there is a user but no password.
                access.user = self.variable(users);
                access.database =
                    self.variable("POSTGRES_DB POSTGRESQL_DATABASE POSTGRES_DATABASE");
                let superuser = self.variable("POSTGRESQL_POSTGRES_PASSWORD");
                account(Some("postgres".to_owned()), superuser)
                    .or_else(|| account(named(users, "postgres"), self.variable(passwords)))
            }
            Some("mariadb") => {
                access.database = self.variable("MARIADB_DATABASE MYSQL_DATABASE");
                let root = self.variable("MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD");
                account(named("MARIADB_ROOT_USER", "root"), root).or_else(|| {
                    let password = self.variable("MARIADB_PASSWORD MYSQL_PASSWORD");
                    account(self.variable("MARIADB_USER MYSQL_USER"), password)
                })
            }
            Some("etcd") => account(Some("root".to_owned()), self.variable("ETCD_ROOT_PASSWORD")),
            Some("nats") => account(
                (self.flag("--user -user")).or_else(|| self.variable("NATS_USERNAME")),
                (self.flag("--pass -pass --auth -auth"))
                    .or_else(|| self.variable("NATS_PASSWORD NATS_TOKEN")),
            ),
            Some("zookeeper") => account(
                self.variable("ZOO_CLIENT_USER"),
                self.variable("ZOO_CLIENT_PASSWORD"),
            ),
            Some("rabbitmq") => {
                access.database = self.variable("RABBITMQ_DEFAULT_VHOST RABBITMQ_VHOST");
                let bitnami = self.variable("RABBITMQ_PASSWORD");
                let official = self.variable("RABBITMQ_DEFAULT_PASS");
                account(named("RABBITMQ_DEFAULT_USER", "guest"), official)
                    .or_else(|| account(named("RABBITMQ_USERNAME", "user"), bitnami))
            }
            _ => {
                let set =
                    |name: &str| Some((name.to_owned(), escape_braces(&self.variable(name)?)));
                access.env = OTHER_LOGIN_VARIABLES.split(' ').filter_map(set).collect();
                None
            }
        };
        if let Some((user, password)) = account {
            (access.user, access.password) = (user, Some(password));
        }
        access
    }

    fn redis_password(&self) -> Option<String> {
        let configured = self.redis_setting("requirepass");
        // The official images ignore these variables, and a server without a password refuses AUTH.
        let image = self.server.container.image.as_deref().unwrap_or_default();
        let image = image
            .trim_start_matches("docker.io/")
            .trim_start_matches("library/");
        let is_official = matches!(image.split(':').next(), Some("redis" | "valkey/valkey"));
        let runs_server = |word: &String| word.ends_with("-server") || word.starts_with("--");
        let is_ignored = is_official && self.words.first().is_none_or(runs_server);
        let variable = self.variable("REDIS_PASSWORD VALKEY_PASSWORD KEYDB_PASSWORD");
        configured.or(variable.filter(|_| !is_ignored))
    }
}

fn is_program(word: &str, programs: &str) -> bool {
    let name = word.rsplit('/').next();
    programs.split_whitespace().any(|it| Some(it) == name)
}

/// The arguments of the commands that start the server. If no command names a known server, the last command is taken
/// for a wrapper that passes its arguments on.
fn server_arguments(commands: &[Vec<String>]) -> Vec<String> {
    // A program's name may also be a user or a host, as in `gosu postgres` or `-h mysql`.
    let position = |command: &[String], programs: &str| {
        (0..command.len()).find(|at| {
            let is_operand = command[..*at].last().is_some_and(|before| {
                let is_flag = before.starts_with('-') && before != "--" && !before.ends_with('c');
                is_flag || is_program(before, "gosu su-exec su chown")
            });
            is_program(&command[*at], programs) && !is_operand
        })
    };
    let mut arguments = None::<Vec<String>>;
    let mut wrapper: &[String] = &[];
    for command in commands.iter().filter(|command| !command.is_empty()) {
        let client = position(command, CLIENT_PROGRAMS).unwrap_or(usize::MAX);
        match position(command, SERVER_PROGRAMS) {
            Some(at) if at < client => arguments
                .get_or_insert_default()
                .extend_from_slice(&command[at..]),
            _ if client == usize::MAX => wrapper = command,
            _ => {}
        }
    }
    arguments.unwrap_or_else(|| wrapper.to_vec())
}

/// The commands of an argument that may be a shell script, each as its words.
fn script_commands(script: &str) -> Vec<Vec<String>> {
    let is_script = script.contains(char::is_whitespace);
    let (mut commands, mut words, mut word) = (Vec::new(), Vec::new(), String::new());
    let mut quote = None;
    for ch in script.replace("\\\n", " ").chars() {
        let ends_command = is_script && ";&|\n".contains(ch);
        match ch {
            '"' | '\'' if quote.is_none_or(|open| open == ch) => quote = quote.xor(Some(ch)),
            _ if quote.is_none() && (ch.is_whitespace() || ends_command) => {
                words.extend((!word.is_empty()).then(|| std::mem::take(&mut word)));
                commands.extend(ends_command.then(|| std::mem::take(&mut words)));
            }
            _ => word.push(ch),
        }
    }
    words.extend((!word.is_empty()).then_some(word));
    commands.push(words);
    commands
}
