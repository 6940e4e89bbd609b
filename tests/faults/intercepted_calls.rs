//! What real clients and servers see of a fault at a call. Each scenario runs in real time and in simulation.

use crate::harness::{Need, require};
use crate::support::Workdir;

/// A script that runs once against the server `$1`, and the output that its faults must cause.
struct Scenario<'a> {
    /// The server's entry in a description.
    server: &'a str,
    /// A call that no fault matches. The load repeats it after the script.
    ping: &'a str,
    faults: &'a [&'a str],
    script: &'a str,
    expected: &'a str,
}

impl Scenario<'_> {
    fn run(&self, workdir: &Workdir) {
        let Scenario { server, ping, .. } = self;
        require(&[Need::Hosts]);
        workdir.write_script("scenario", &format!("#!/bin/bash\n{}", self.script));
        let load = format!("#!/bin/sh\n[ -e seen ] || \"$2\" $1 >seen\n{ping}\n");
        workdir.write_script("load", &load);
        workdir.write_file("expected", self.expected);
        let description = format!(
            "version: 1
roles: {{store: {server}}}
load: './load {{s1.ip}} {{here}}/scenario'
checks: {{run: 'diff {{here}}/expected seen', retry: false}}
"
        );
        workdir.write_file("system.yaml", &description);
        let plan = format!(
            "version: 1
system: system.yaml
traffic: [{{at: 200ms, for: 6s, load: {{clients: 1, rate: 2/s}}}}]
faults: [{}]
",
            self.faults.join(", ")
        );
        workdir.write_file("plan.yaml", &plan);
        let arguments = ["run", "plan.yaml", "--report=json", "--no-shrink"];
        workdir.run(&arguments).expect_code(0);
        let [first, second] = [(); 2].map(|()| {
            let output = workdir.run(&[&arguments[..], &["--sim"]].concat());
            output.expect_code(0).json()["simulation"]["digest"].clone()
        });
        assert!(first.is_string() && first == second, "{first}, {second}");
    }
}

/// Runs a script against `server.py`, with a file `large` that exceeds what a hold buffers.
fn run_http(faults: &[&str], script: &str, expected: &str) {
    require(&[
        Need::Python,
        Need::Program("curl"),
        Need::Program("openssl"),
    ]);
    let workdir = Workdir::new();
    workdir.write_file("server.py", include_str!("intercepted_calls/server.py"));
    let certificate = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=s1 -keyout - >key.pem";
    assert!(
        workdir
            .shell(certificate)
            .output()
            .expect("a shell")
            .status
            .success()
    );
    let prelude = r#"url=http://$1:8080; seq 1000000 >large
post() { curl -sk -H Expect: -o body -w '%{http_code} %{time_total}\n' "$@" | awk '{ print $1, ($2 < 1 ? "prompt" : "late") }'; }
executed() { curl -s $url/executed; }
"#;
    let scenario = Scenario {
        server: "{count: 1, start: 'python3 {here}/server.py {here}/key.pem', ready: {tcp: 8080}}",
        ping: "curl -fs http://$1:8080/executed",
        faults,
        script: &format!("{prelude}{script}"),
        expected,
    };
    scenario.run(&workdir);
}

#[apply(costly!)]
fn large_messages_arrive_late_and_intact() {
    run_http(
        &[
            "{when: {request: {name: POST /up}}, hold: call(), for: 1s}",
            "{when: {response: {name: POST /down}}, hold: call(), for: 1s}",
        ],
        "for path in up down; do post --data-binary @large $url/$path; cmp large body; done; executed",
        "200 late\n200 late\nexecuted [/up /down]\n",
    );
}

#[apply(costly!)]
fn a_held_message_survives_a_faulty_link() {
    run_http(
        &[
            "{at: 0s, for: 5s, reorder: {link: load1 <-> s1, within: 2ms, probability: 5%}}",
            "{at: 0s, for: 5s, duplicate: {link: load1 <-> s1, probability: 5%}}",
            "{when: {request: {name: POST /up}}, hold: call(), for: 1s}",
            "{when: {response: {name: POST /down}}, hold: call(), for: 1s}",
        ],
        "seq 50000 >part; for path in up down; do post --data-binary @part $url/$path; cmp part body; done; executed",
        "200 late\n200 late\nexecuted [/up /down]\n",
    );
}

#[apply(costly!)]
fn a_network_fault_hits_the_call_that_triggers_it() {
    run_http(
        &[
            "{when: {request: {name: POST /a}}, for: 100ms, reset: {link: caller() <-> callee()}}",
            "{when: {response: {name: POST /b}}, for: 100ms, reset: {link: caller() <-> callee()}}",
            "{when: {response: {name: POST /c}}, for: 1s, partition: callee() -> caller()}",
        ],
        "for path in a b c; do post -d x $url/$path; sleep 0.3; done; executed",
        "000 prompt\n000 prompt\n200 late\nexecuted [/b /c]\n",
    );
}

#[apply(costly!)]
fn a_forged_response_reaches_a_caller_that_still_sends() {
    run_http(
        &[
            "{at: 0s, for: 5s, respond: {name: POST /busy, body: busy, headers: {Retry-After: 1}}}",
            "{at: 0s, for: 5s, respond: {name: POST /slow, status: 504, execute: true}}",
        ],
        r#"post -D head --data-binary @large $url/busy | cut -c-3; tr -d '\r' <head; cat body; echo
post --data-binary @large $url/slow | cut -c-3; executed
# Sends two whole requests before it reads.
python3 -c 'import socket, sys
connection = socket.create_connection((sys.argv[1], 8080))
for path, size in (b"first", 1), (b"busy", 9_000_000):
    connection.sendall(b"POST /%s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (path, size, b"\n" * size))
print(*(line.split()[1] for line in connection.makefile() if line.startswith("HTTP")))' $1
executed"#,
        "503
HTTP/1.1 503 Service Unavailable\nConnection: close\nRetry-After: 1\nContent-Length: 4\n\nbusy
504\nexecuted [/slow]
200 503\nexecuted [/first]\n",
    );
}

#[apply(costly!)]
fn turns_of_tls_are_lost_held_and_silenced() {
    run_http(
        &[
            "{when: {request: {name: 'turn :8443'}}, lose: call()}",
            "{when: {response: {name: 'turn :8443'}}, lose: call()}",
            "{when: {response: {name: 'turn :8443'}, nth: 2}, hold: call(), for: 1s}",
            "{when: {response: {name: 'turn :8443'}, nth: 3}, silence: call(), for: 1s}",
        ],
        "for path in a b c d e; do post -d x https://$1:8443/$path; done; executed",
        "000 prompt\n000 prompt\n200 late\n000 late\n200 prompt\nexecuted [/b /c /d /e]\n",
    );
}

#[apply(costly!)]
fn a_pipeline_of_redis_is_cut_at_its_call() {
    require(&[Need::Program("redis-server"), Need::Program("redis-cli")]);
    let scenario = Scenario {
        server: "{count: 1, start: 'redis-server --protected-mode no', ready: {tcp: 6379}}",
        ping: "redis-cli -e -h $1 ping",
        faults: &[
            "{when: {request: {name: DECR}}, hold: call(), for: 1s}",
            "{when: {response: {name: INCRBY}}, silence: call(), for: 500ms}",
            "{when: {response: {name: APPEND}}, lose: call()}",
        ],
        script: r#"send() { printf 'INCR n\r\n%s\r\nINCR n\r\n' "$1" >pipeline; cat pipeline >&3; }
receive() { while read -r line <&3; do echo ${line%?}; [ $line = $1$'\r' ] && break; done; }
exec 3<>/dev/tcp/$1/6379
send 'DECR n'; receive :1; redis-cli -h $1 get n; receive :1
send 'INCRBY n 10'; receive :13; redis-cli -h $1 get n
redis-cli -h $1 append text x 2>&1; redis-cli -h $1 get text"#,
        expected: ":1\n1\n:0\n:1\n:2\n13\nError: Connection reset by peer\nx\n",
    };
    scenario.run(&Workdir::new());
}

#[apply(costly!)]
fn a_commit_of_postgresql_takes_effect_only_if_its_request_arrives() {
    require(&[Need::Program("psql")]);
    let scenario = Scenario {
        server: "{use: postgres, count: 1}",
        ping: "psql -h $1 -U postgres -c 'select 1'",
        faults: &[
            "{when: {request: {name: COMMIT after INSERT a}}, lose: call()}",
            "{when: {response: {name: COMMIT after INSERT b}}, lose: call()}",
            "{when: {response: {name: INSERT c}}, lose: call()}",
        ],
        script: r#"export PGHOST=$1 PGUSER=postgres
for table in a b c; do psql -qc "create table $table (n int)"; done
for table in a b; do psql -q -c begin -c "insert into $table values (1)" -c commit; echo $?; done
# The first rows are sent before the implicit commit.
psql -qc 'insert into c select generate_series(1, 10000) returning n'; echo $?
for table in a b c; do psql -Atc "select count(*) from $table"; done"#,
        expected: "2\n2\n2\n0\n1\n10000\n",
    };
    scenario.run(&Workdir::new());
}
