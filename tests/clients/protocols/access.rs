//! Logins and TLS of the built-in clients, against real servers.

use std::fs;
use std::net::TcpStream;

use serde_json::json;

use super::client::ClientProcess;
use super::systems::{self, Server, command, ports, program};
use super::{NULL, speak};
use crate::harness::{Need, require};
use crate::support::registry::{Registry, Reply};
use crate::support::{Workdir, wait_for_exit, wait_until};

/// Variables without their prefix `PAXOSCTL_`.
type Settings<'a> = &'a [(&'a str, &'a str)];

const TLS: Settings = &[
    ("TLS_CA", "ca.pem"),
    ("TLS_CERT", "client.pem"),
    ("TLS_KEY", "client.key"),
];
const ANN: Settings = &[("USER", "ann"), ("PASSWORD", "open sesame")];
const WRONG: Settings = &[("USER", "ann"), ("PASSWORD", "wrong")];

fn shell(workdir: &Workdir, script: &str) {
    wait_for_exit(workdir.shell(script).spawn().unwrap()).expect_code(0);
}

/// A directory with a CA, certificates signed by it for the server `db.test` and for a client, and an unrelated CA.
pub fn with_certificates() -> Workdir {
    require(&[Need::Program("openssl")]);
    let workdir = Workdir::new();
    let script = "set -e
        make() { name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
            -subj /O=$name -keyout $name.key -out $name.pem \"$@\"; }
        make ca; make other
        leaf='-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE'
        make server $leaf -addext subjectAltName=DNS:db.test,IP:127.0.0.1; make client $leaf";
    shell(&workdir, script);
    workdir
}

/// Starts a server in the directory and waits until it listens. `{port}` in the arguments is its port.
fn start(workdir: &Workdir, name: &str, arguments: &str) -> Server {
    let [port] = ports();
    let mut command = command(
        &program(name),
        &arguments.replace("{port}", &port.to_string()),
    );
    command.current_dir(workdir.path());
    let server = Server::start(command, &workdir.path().join("server.log"), port);
    wait_until("the server listens", || {
        TcpStream::connect(&server.address).ok()
    });
    server
}

/// A way to reach one server.
struct Target<'a> {
    workdir: &'a Workdir,
    arguments: &'a [&'a str],
}

impl Target<'_> {
    fn client(&self, settings: &[Settings]) -> ClientProcess {
        let mut command = speak(self.workdir, self.arguments);
        command.args(["--timeout", "30s"]);
        for (name, value) in settings.concat() {
            command.env(format!("PAXOSCTL_{name}"), value);
        }
        ClientProcess::start(command)
    }

    /// Waits until a write succeeds, and reads a value back that spans many TLS records.
    #[track_caller]
    fn admits(&self, settings: &[Settings]) -> ClientProcess {
        let mut client = self.client(settings);
        let value = json!("x".repeat(100_000));
        wait_until("a write succeeds", || {
            let outcome = client.call("write", &json!("k"), &value).outcome;
            assert!(
                !format!("{outcome:?}").contains(" refused: "),
                "{outcome:?}"
            );
            matches!(outcome, super::Outcome::Ok { .. }).then_some(())
        });
        assert!(client.ok("read", &json!("k"), NULL) == value);
        client
    }

    #[track_caller]
    fn refuses(&self, settings: &[Settings], expected: &str) {
        let error = self.client(settings).fails("read", &json!("k"), NULL);
        assert!(error.contains(expected), "{error}");
    }
}

pub const REDIS_TLS: &str =
    "--port 0 --tls-cert-file server.pem --tls-key-file server.key --tls-ca-cert-file ca.pem";

#[apply(slow!)]
fn redis_with_acls_and_client_certificates() {
    let workdir = &with_certificates();
    let users =
        "requirepass example\nuser ann on \">open sesame\" ~* +@all\nuser bob on >pw ~other* +@all";
    workdir.write_file("redis.conf", users);
    let arguments = format!("redis.conf --bind 127.0.0.1 --tls-port {{port}} {REDIS_TLS}");
    let mut server = start(workdir, "redis-server", &arguments);
    let address = server.address.clone();
    let arguments = &["redis", &address];
    let redis = Target { workdir, arguments };
    redis.admits(&[
        TLS,
        &[("PASSWORD", "example"), ("TLS_SERVER_NAME", "db.test")],
    ]);
    let mut other_database = redis.client(&[TLS, ANN, &[("DATABASE", "3")]]);
    assert_eq!(other_database.ok("read", &json!("k"), NULL), *NULL);

    redis.refuses(&[TLS], "login refused: NOAUTH");
    redis.refuses(&[TLS, WRONG], "login refused: WRONGPASS");
    redis.refuses(
        &[TLS, &[("USER", "bob"), ("PASSWORD", "pw")]],
        "login refused: NOPERM",
    );
    redis.refuses(
        &[TLS, ANN, &[("DATABASE", "99")]],
        "login refused: database 99",
    );
    redis.refuses(&[TLS, ANN, &[("TLS_CA", "other.pem")]], "TLS refused");
    redis.refuses(
        &[TLS, ANN, &[("TLS_SERVER_NAME", "x.test")]],
        "`tls.server_name`",
    );
    redis.refuses(&[&TLS[..1], ANN], "check the client certificate");

    // A connection that was closed while idle is replaced before anything is sent.
    let mut client = redis.admits(&[TLS, ANN]);
    server.kill();
    server.restart();
    client.ok("write", &json!("k"), &json!(1));
}

#[apply(slow!)]
fn a_write_that_was_handed_to_tls_is_indeterminate() {
    let workdir = &with_certificates();
    let arguments =
        format!("--bind 127.0.0.1 --tls-port {{port}} {REDIS_TLS} --tls-protocols TLSv1.3");
    let server = start(workdir, "redis-server", &arguments);
    let arguments = &["redis", &server.address];
    // TLS 1.3 rejects the missing client certificate only after the write has been sent.
    let mut client = Target { workdir, arguments }.client(&[&TLS[..1]]);
    let outcome = client.call("write", &json!("k"), &json!(1)).outcome;
    assert!(
        matches!(outcome, super::Outcome::Info { .. }),
        "{outcome:?}"
    );
}

#[apply(slow!)]
fn sentinels_may_have_no_password_the_servers_or_their_own() {
    let workdir = &Workdir::new();
    workdir.write_file(
        "redis.conf",
        "requirepass example\nuser ann on \">open sesame\" ~* +@all",
    );
    let server = start(
        workdir,
        "redis-server",
        "redis.conf --bind 127.0.0.1 --port {port}",
    );
    let master = server.address.replace(':', " ");
    for (password, own) in [("", None), ("open sesame", None), ("own", Some("own"))] {
        let settings = format!(
            "requirepass \"{password}\"\nsentinel monitor m {master} 1\nsentinel auth-pass m example\n"
        );
        workdir.write_file("sentinel.conf", &settings);
        let arguments = "sentinel.conf --sentinel --bind 127.0.0.1 --port {port}";
        let sentinel = start(workdir, "redis-server", arguments);
        let arguments = &[
            "redis",
            &server.address,
            "--talk-to=leader",
            "--sentinels",
            &sentinel.address,
        ];
        let redis = Target { workdir, arguments };
        redis.admits(&[ANN, &[("SENTINEL_PASSWORD", own.unwrap_or_default())]]);
        if own.is_some() {
            redis.refuses(&[ANN], "login refused: NOAUTH");
        }
    }
}

#[apply(slow!)]
fn etcd_renews_its_token_without_duplicating_a_write() {
    require(&[Need::Program("etcdctl")]);
    let workdir = &with_certificates();
    let [peer] = ports();
    let arguments = format!(
        "--listen-client-urls https://127.0.0.1:{{port}} --advertise-client-urls https://127.0.0.1:{{port}} \
         --listen-peer-urls http://127.0.0.1:{peer} --initial-advertise-peer-urls http://127.0.0.1:{peer} \
         --initial-cluster default=http://127.0.0.1:{peer} --bcrypt-cost 4 \
         --cert-file server.pem --key-file server.key --trusted-ca-file ca.pem --client-cert-auth"
    );
    let server = start(workdir, "etcd", &arguments);
    let arguments = &["etcd", &server.address];
    let etcd = Target { workdir, arguments };
    // The login is unused until authentication is enabled.
    let mut early = etcd.admits(&[TLS, ANN]);
    let etcdctl = |commands: &str| {
        let options = "--cacert ca.pem --cert client.pem --key client.key --command-timeout 60s --dial-timeout 60s";
        let address = &server.address;
        let function = format!(
            "e() {{ ETCDCTL_API=3 etcdctl --endpoints https://{address} {options} \"$@\"; }}"
        );
        shell(workdir, &format!("set -e; {function}; {commands}"));
    };
    etcdctl(
        "e user add root:r; e user add 'ann:open sesame'; e user add bob:pw; e role add root
         e user grant-role root root; e user grant-role ann root; e auth enable",
    );
    early.ok("write", &json!("k"), &json!(1));
    etcd.refuses(&[TLS], "login refused: etcd requires");
    etcd.refuses(
        &[TLS, WRONG],
        "login refused: etcdserver: authentication failed",
    );
    etcd.refuses(
        &[TLS, &[("USER", "bob"), ("PASSWORD", "pw")]],
        "login refused",
    );

    let arguments = &["etcd", &server.address, "--model", "unique-ids"];
    let mut revisions = Target { workdir, arguments }.client(&[TLS, ANN]);
    let before = revisions.ok("generate", NULL, NULL).as_u64().unwrap();
    // This invalidates all tokens.
    etcdctl("e --user root:r auth disable; e auth enable");
    assert_eq!(revisions.ok("generate", NULL, NULL), before + 1);

    // Watches use gRPC, with the same certificates and login.
    let arguments = &["etcd", &server.address, "--model", "watch"];
    let mut feed = Target { workdir, arguments }.client(&[TLS, ANN]);
    let revision = feed.ok("send", &json!("k"), &json!(7));
    let poll = json!({"watches": [{"id": 1, "from": 1}]});
    wait_until("the event arrives", || {
        (feed.ok("poll", NULL, &poll) == json!([{"events": [[revision, "k", 7]]}])).then_some(())
    });
}

#[apply(slow!)]
fn postgres_upgrades_to_tls_and_logs_in() {
    require(&[Need::Program("psql")]);
    let workdir = &with_certificates();
    let read = |name| fs::read_to_string(workdir.path().join(name)).unwrap();
    let rules =
        "local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\n";
    let server = systems::postgres_with(
        workdir,
        &[
            ("server.crt", &read("server.pem")),
            ("server.key", &read("server.key")),
            ("ca.pem", &read("ca.pem")),
            ("pg_hba.conf", rules),
            (
                "postgresql.auto.conf",
                "ssl = on\nssl_ca_file = 'ca.pem'\nfsync = off\n",
            ),
        ],
    );
    let port = server.address.rsplit(':').next().unwrap();
    let create = format!(
        "{} -h $PWD/postgres -p {port} -U postgres -v ON_ERROR_STOP=1 \
         -c \"create user ann password 'open sesame'\" -c 'create database shop owner ann'",
        program("psql").display()
    );
    wait_until("the account exists", || {
        let output = wait_for_exit(workdir.shell(&create).spawn().unwrap());
        (output.code() == 0).then_some(())
    });
    let arguments = &["postgres", &server.address];
    let postgres = Target { workdir, arguments };
    let shop: Settings = &[("DATABASE", "shop")];
    postgres.admits(&[TLS, ANN, shop]);
    postgres.refuses(
        &[TLS, WRONG, shop],
        "login refused: password authentication failed",
    );
    postgres.refuses(
        &[TLS, &ANN[..1], shop],
        "login refused: the server requires a password",
    );
    postgres.refuses(
        &[TLS, ANN, &[("DATABASE", "none")]],
        "login refused: database",
    );
    postgres.refuses(&[ANN, shop], "login refused: no pg_hba.conf entry");
}

#[apply(slow!)]
fn mariadb_upgrades_to_tls_and_logs_in() {
    require(&[
        Need::Optional("mariadbd"),
        Need::Optional("mariadb-install-db"),
    ]);
    let workdir = &with_certificates();
    let dir = workdir.path().display();
    let user = match nix::unistd::Uid::effective().is_root() {
        true => " --user=root",
        false => "",
    };
    let common = format!("--no-defaults --datadir={dir}/db --innodb-log-file-size=4M{user}");
    let install = program("mariadb-install-db");
    shell(
        workdir,
        &format!("{} {common} --skip-test-db", install.display()),
    );
    workdir.write_file(
        "users.sql",
        "create user ann@'%' identified by 'open sesame' require x509;\ngrant all on shop.* to ann@'%';\n",
    );
    let arguments = format!(
        "{common} --bind-address=127.0.0.1 --port={{port}} --socket={dir}/socket --init-file={dir}/users.sql \
         --ssl-ca={dir}/ca.pem --ssl-cert={dir}/server.pem --ssl-key={dir}/server.key"
    );
    let server = start(workdir, "mariadbd", &arguments);
    let arguments = &["mariadb", &server.address];
    let mariadb = Target { workdir, arguments };
    let shop: Settings = &[("DATABASE", "shop")];
    mariadb.admits(&[TLS, ANN, shop]);
    for settings in [&[TLS, WRONG, shop][..], &[TLS, ANN], &[ANN, shop], &[]] {
        mariadb.refuses(settings, "login refused: Access denied");
    }
}

#[apply(slow!)]
fn nats_upgrades_to_tls_and_logs_in_with_a_user_or_a_token() {
    let workdir = &with_certificates();
    let tls = "--tlsverify --tlscert server.pem --tlskey server.key --tlscacert ca.pem";
    for (option, user) in [("--user ann --pass pw", "ann"), ("--auth pw", "")] {
        let arguments = format!("-a 127.0.0.1 -p {{port}} -js -sd store{user} {tls} {option}");
        let server = start(workdir, "nats-server", &arguments);
        let arguments = &["nats", &server.address];
        let nats = Target { workdir, arguments };
        nats.admits(&[TLS, &[("USER", user), ("PASSWORD", "pw")]]);
        nats.refuses(&[TLS, WRONG], "login refused: 'Authorization Violation'");
        nats.refuses(&[ANN], "TLS refused: the server requires TLS");
    }
}

#[apply(slow!)]
fn an_unsupported_server_certificate_is_refused_with_its_remedy() {
    let workdir = &with_certificates();
    for (options, is_ca, remedy) in [
        ("P-256", "TRUE", "basicConstraints=CA:FALSE"),
        ("P-521", "FALSE", "P-521 is not supported"),
        ("P-256 -sha512", "FALSE", "sign it with SHA-256"),
    ] {
        let issue = format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:{options} -nodes -subj /O=kv -keyout kv.key \
             -out kv.pem -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:{is_ca}"
        );
        shell(workdir, &issue);
        let tls = "--bind 127.0.0.1 --port 0 --tls-port {port} --tls-auth-clients no --tls-cert-file kv.pem --tls-key-file kv.key";
        let server = start(workdir, "redis-server", tls);
        let arguments = &["redis", &server.address];
        Target { workdir, arguments }.refuses(&[TLS], remedy);
    }
}

#[apply(fast!)]
fn http_sends_a_basic_login_or_a_bearer_token() {
    let (workdir, server) = (&Workdir::new(), Registry::start());
    server.intercept(|request, _| match request.header("authorization") {
        "Basic YW5uOm9wZW4gc2VzYW1l" | "Bearer token" => Reply::new(200, "7"),
        _ => Reply::new(401, ""),
    });
    let arguments = &["http", &server.host, "--read", "GET /{key}"];
    let http = Target { workdir, arguments };
    for login in [ANN, &[("PASSWORD", "token")]] {
        assert_eq!(http.client(&[login]).ok("read", &json!("k"), NULL), 7);
    }
    http.refuses(&[WRONG], "login refused: HTTP status 401");
}
