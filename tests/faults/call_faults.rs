//! Triggers on calls and faults on calls, in a shop that charges through a sidecar.

use serde_json::Value;

use crate::harness::{Need, require};
use crate::support::Workdir;

/// `app` retries a charge until it gets 200. `payments` counts the charges, by their keys if `IDEMPOTENT` is set.
const SHOP: &str = r#"
import http.client, http.server, os, sys, time, uuid
role, charges = sys.argv[1], []

def call(host, method, path, key=""):
    connection = http.client.HTTPConnection(host, 8080, timeout=0.5)
    try:
        connection.request(method, path, headers={"Key": key})
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, http.client.HTTPException):
        return 0, b""
    finally:
        connection.close()

class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body):
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def do_POST(self):
        key = self.headers["Key"] or uuid.uuid4().hex
        if role == "app":
            while call("payments", "POST", "/charge", key)[0] != 200:
                time.sleep(0.05)
        elif not (os.environ.get("IDEMPOTENT") and key in charges):
            charges.append(key)
        self.answer(b"")
    def do_GET(self):
        self.answer(b"%d" % (len(charges) - len(set(charges))))
    def log_message(self, *_):
        pass

if role == "load":
    sys.exit(call(sys.argv[2], "POST", "/orders")[0] != 200)
if role == "check":
    sys.exit(call("payments", "GET", "/duplicates")[1] != b"0")
http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"#;

const CHARGE: &str = "{from: app, to: payments, name: 'POST /charge'}";

fn shop(is_idempotent: bool) -> Workdir {
    require(&[Need::Hosts, Need::Program("python3")]);
    let workdir = Workdir::new();
    workdir.write_file("shop.py", SHOP);
    let env = if is_idempotent { "1" } else { "" };
    let description = format!(
        "version: 1
roles: {{app: {{count: 1, start: 'python3 {{here}}/shop.py app', ready: {{tcp: 8080}}}}}}
beside: {{payments: {{start: 'python3 {{here}}/shop.py payments', ready: {{tcp: 8080}}, env: {{IDEMPOTENT: '{env}'}}}}}}
load: 'python3 {{here}}/shop.py load {{s1.ip}}'
checks: {{once: {{run: 'python3 {{here}}/shop.py check', retry: false}}}}
"
    );
    workdir.write_file("shop.yaml", &description);
    workdir
}

/// Runs these faults, in which `CHARGE` stands for the pattern of the charges. Returns the result.
fn run(workdir: &Workdir, faults: &[&str], options: &[&str], code: i32) -> Value {
    let faults = faults.join(", ").replace("CHARGE", CHARGE);
    let traffic = "traffic: [{at: 0s, for: 4s, load: {clients: 2, rate: 8/s}}]";
    let plan = format!("version: 1\nsystem: shop.yaml\n{traffic}\nfaults: [{faults}]\n");
    workdir.write_file("plan.yaml", &plan);
    let arguments = [
        &["run", "plan.yaml", "--report=json", "--no-shrink"],
        options,
    ]
    .concat();
    workdir.run(&arguments).expect_code(code).json()
}

fn effects(result: &Value) -> Vec<&str> {
    let rows = result["faults"].as_array().expect("rows").iter();
    rows.filter_map(|row| row["effect"].as_str()).collect()
}

#[apply(costly!)]
fn a_charge_is_repeated_only_if_it_was_executed() {
    let workdir = shop(false);
    let result = run(
        &workdir,
        &["{when: {response: CHARGE, nth: 2}, lose: call()}"],
        &[],
        1,
    );
    assert_eq!(
        effects(&result),
        ["the response to `POST /charge` from app to payments was lost"]
    );
    assert_eq!(result["faults"][0]["call"]["caller"], "s1");
    let unseen = [
        "{when: {request: {to: payments, name: 'POST /?'}}, times: 2, lose: call()}",
        "{when: {request: CHARGE, from: 500ms}, for: 700ms, silence: call()}",
        "{at: 2s, for: 700ms, respond: {to: payments, status: 429}}",
    ];
    let result = run(&workdir, &unseen, &[], 0);
    let lost = "the request `POST /?` from app to payments was lost";
    assert!(effects(&result).contains(&lost), "{result}");
    let executed = "{when: {request: CHARGE}, respond: {call: call(), status: 504, execute: true}}";
    run(&workdir, &[executed], &[], 1);
}

#[apply(costly!)]
fn an_idempotent_shop_survives_every_fault_at_a_call_and_replays() {
    let workdir = shop(true);
    let faults = [
        "{when: {response: CHARGE}, lose: call()}",
        "{when: {response: CHARGE, from: 300ms}, for: 700ms, hold: call()}",
        "{when: {response: CHARGE, from: 600ms}, for: 700ms, silence: call()}",
        "{at: 1500ms, for: 500ms, respond: {to: payments, execute: true}}",
        "{when: {response: CHARGE, from: 2200ms}, kill: caller(), restart_after: 100ms}",
    ];
    let [first, second] = [(); 2].map(|()| run(&workdir, &faults, &["--sim"], 0));
    assert_eq!(effects(&first).len(), faults.len());
    assert!(first["simulation"]["digest"].is_string());
    assert_eq!(
        first["simulation"]["digest"],
        second["simulation"]["digest"]
    );
}

#[apply(costly!)]
fn a_call_that_is_never_made_is_inconclusive() {
    let faults = [
        "{when: {request: {to: payments, name: 'POST /charges'}}, times: 3, lose: call()}",
        // Only the check makes this call.
        "{at: 1s, respond: {name: 'GET /duplicates'}}",
    ];
    let result = run(&shop(true), &faults, &[], 4);
    let rows = result["faults"].as_array().expect("rows");
    assert_eq!(rows.len(), 2);
    for row in rows {
        let problem = row["problem"].as_str().expect("a problem");
        assert!(
            problem.contains("`POST /charge` from app to payments"),
            "{problem}"
        );
    }
}

#[apply(costly!)]
fn the_calls_of_a_check_and_a_probe_inside_a_node_are_spared() {
    let workdir = shop(true);
    let check = "'python3 {here}/shop.py check'";
    let description = std::fs::read_to_string(workdir.path().join("shop.yaml")).expect("a file");
    let description = description
        .replacen("{tcp: 8080}", &format!("{{run: {check}}}"), 1)
        .replace("retry: false", "in: s1, during: true, violates: 1");
    workdir.write_file("shop.yaml", &description);
    let faults = [
        "{at: 0s, for: 3s, respond: {to: payments, name: 'GET /duplicates'}}",
        "{at: 1s, kill: s1, restart_after: 100ms}",
    ];
    let result = run(&workdir, &faults, &[], 4);
    assert!(result["faults"][0]["problem"].is_string(), "{result}");
}

#[apply(costly!)]
fn a_running_cluster_responds_until_the_heal() {
    let workdir = shop(true);
    workdir.run(&["up", "shop.yaml", "-d"]).expect_code(0);
    let script = workdir.path().join("shop.py").display().to_string();
    let check = ["exec", "s1", "--", "python3", &script, "check"];
    let respond = [
        "respond",
        "payments",
        "--name=GET /*",
        "--headers=Retry-After=1",
    ];
    workdir.run(&respond).expect_code(0);
    workdir.run(&check).expect_code(1);
    workdir.run(&["heal"]).expect_code(0);
    workdir.run(&check).expect_code(0);
    workdir.run(&["down"]).expect_code(0);
}
