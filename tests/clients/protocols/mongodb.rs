//! The bundled MongoDB client against a real server, whose `failCommand` fail point produces each kind of error.

use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::{Output, Workdir};

const CLIENT: &str = "/run/paxosctl-bundled/mongodb_client.py";
const PLAN: &str = "version: 1
system: {use: mongodb, arguments: '--setParameter enableTestCommands=1'}
cluster: {servers: 1}
";
/// Runs the administrative command in its argument.
const ADMIN: &str = "import json, pymongo, sys; \
    pymongo.MongoClient(directConnection=True).admin.command(json.loads(sys.argv[1]))";

/// A replica set with one member.
struct Server(Workdir);

impl Server {
    fn start() -> Server {
        require(&[Need::Hosts, Need::Optional("mongod")]);
        let workdir = Workdir::new();
        workdir.write_file("plan.yaml", PLAN);
        workdir.run(&["up", "plan.yaml", "-d"]).expect_code(0);
        Server(workdir)
    }

    fn exec(&self, command: &[&str]) -> Output {
        self.0.run(&[&["exec", "s1", "--"], command].concat())
    }

    fn fail(&self, mode: Value, command: &str, mut data: Value) {
        data["failCommands"] = json!([command]);
        // The name of a command must be its first field.
        let text = format!(r#"{{"configureFailPoint":"failCommand","mode":{mode},"data":{data}}}"#);
        self.exec(&["python3", "-c", ADMIN, &text]).expect_code(0);
    }

    fn client(&self, settings: &str, workload: &str, mut operation: Value) -> Output {
        operation["id"] = json!(1);
        let line = format!(
            "echo '{operation}' | {settings} python3 {CLIENT} serve s1:27017 --workload {workload}"
        );
        self.exec(&["sh", "-c", &line])
    }

    fn perform(&self, settings: &str, workload: &str, operation: Value) -> Value {
        let output = self.client(settings, workload, operation);
        let last = output.expect_code(0).stdout.lines().last();
        serde_json::from_str(last.expect("a response")).expect("JSON")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.0.run(&["down"]);
    }
}

#[apply(slow!)]
fn outcomes_follow_from_all_attempts() {
    const NO_RETRY: &str = "PYMONGO_RETRY_WRITES=false";
    let server = Server::start();
    let once = || json!({"times": 1});
    let closed = || json!({"closeConnection": true});
    let not_primary = || json!({"errorCode": 10107});
    let unreplicated = || {
        let error = json!({"code": 91, "errmsg": "shutting down"});
        json!({"writeConcernError": error, "errorLabels": ["RetryableWriteError"]})
    };

    let adds = [
        (NO_RETRY, not_primary(), "fail"),
        (NO_RETRY, closed(), "info"),
        (NO_RETRY, unreplicated(), "info"),
        ("", closed(), "ok"),
        ("", unreplicated(), "ok"),
    ];
    for (element, (settings, error, outcome)) in adds.into_iter().enumerate() {
        server.fail(once(), "update", error);
        let response = server.perform(settings, "set", json!({"f": "add", "value": element}));
        assert_eq!(response["type"], outcome, "{element}: {response}");
    }
    let read = server.perform("", "set", json!({"f": "read"}));
    assert_eq!(read["value"], json!([2, 3, 4]));
    assert_eq!(read["server"], "10.77.0.1");
    let other = server.perform("", "set", json!({"f": "read", "key": 1}));
    assert_eq!(other["value"], json!([]));

    // A mismatch is definite unless an earlier attempt may still arrive.
    let cas = |from: Value| json!({"f": "cas", "key": "x", "value": [from, 2]});
    assert_eq!(
        server.perform("", "register", cas(Value::Null))["type"],
        "ok"
    );
    assert_eq!(
        server.perform("", "register", cas(Value::Null))["type"],
        "fail"
    );
    assert_eq!(
        server.perform("", "register", cas(json!("2")))["type"],
        "fail"
    );
    server.fail(once(), "update", closed());
    assert_eq!(
        server.perform("", "register", cas(json!(1)))["type"],
        "info"
    );

    // A transaction has no effect before its commit is sent.
    let txn = || json!({"f": "txn", "value": [["append", "x", 1]]});
    server.fail(once(), "update", closed());
    assert_eq!(server.perform("", "list-append", txn())["type"], "fail");
    server.fail(json!("alwaysOn"), "commitTransaction", closed());
    assert_eq!(server.perform("", "list-append", txn())["type"], "info");

    for (settings, expected) in [
        ("PYMONGO_W=1", "unknown setting PYMONGO_W"),
        ("PYMONGO_WRITE_CONCERN=0", "a number from 1"),
        (
            "PYMONGO_READ_CONCERN=linearizable PYMONGO_READ_PREFERENCE=secondary",
            "the values are majority",
        ),
    ] {
        let output = server.client(settings, "set", json!({"f": "read"}));
        assert!(
            output.expect_code(1).stderr.contains(expected),
            "{output:?}"
        );
    }
}
