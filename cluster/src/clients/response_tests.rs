//! The clients against servers on loopback that repeat a response, or send one that belongs to another request. The
//! files of NATS and RabbitMQ have such tests of their own.

use std::time::Duration;

use paxosctl_engine::workload::FailureClass;
use serde_json::{Value, json};

use super::address::Address;
use super::args::{Reads, Warnings, api};
use super::etcd::Etcd;
use super::http::HttpApi;
use super::mariadb::MariaDb;
use super::operation::{Action, Model, Operation};
use super::postgres::Postgres;
use super::protocol::Protocol;
use super::redis::Redis;
use super::stdio_store::StdioStore;
use super::stream::OpError;
use super::stream::played::with_responding_server;
use super::zookeeper::ZooKeeper;

const TTL: Duration = Duration::from_secs(5);

/// Performs actions on one connection, whose server answers each request with the next of `responses`. Returns their
/// outcomes, such as `ok 7, fail, info`.
fn outcomes(protocol: impl Protocol, actions: &[Action], responses: &[impl AsRef<[u8]>]) -> String {
    let address = Address::resolve("127.0.0.1", 1).expect("an address");
    let (outcomes, _) = with_responding_server(responses, async |wire| {
        let connection = protocol.handshake(wire, &address).await;
        let mut connection = connection.expect("a handshake");
        let mut outcomes = Vec::new();
        for action in actions.iter().cloned() {
            let key = "x".into();
            let operation = Operation { key, action };
            outcomes.push(match protocol.perform(&mut connection, &operation).await {
                Ok(None) => "ok".to_owned(),
                Ok(Some(value)) => format!("ok {value}"),

                Err(OpError::Indeterminate(_)) => "info".to_owned(),
                Err(_) => "fail".to_owned(),
            });
        }
        outcomes
    });
    outcomes.join(", ")
}

fn write() -> Action {
    Action::Write(Some(7.into()))
}

fn cas() -> Action {
    Action::Cas {
        from: None,
        to: Some(7.into()),
    }
}

fn http_ok(body: &Value) -> String {
    let body = body.to_string();
    let length = body.len();
    format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\n\r\n{body}")
}

fn redis(wait: u32) -> Redis {
    Redis::new(Vec::new(), wait, TTL, TTL, 1)
}

#[test]
fn redis_takes_no_repeated_reply_for_that_of_wait() {
    let add = [Action::Add(7.into())];
    assert_eq!(outcomes(redis(1), &add, &[":1\r\n", ":1\r\n"]), "ok");
    assert_eq!(outcomes(redis(1), &add, &[":1\r\n:1\r\n"]), "info");
}

#[test]
fn redis_takes_no_reply_of_another_type_for_a_refusal_or_an_empty_list() {
    for action in [cas(), Action::Acquire, Action::Release] {
        let outcome = |reply: &str| {
            let info = (action != cas()).then_some("+cluster_enabled:0\r\n");
            let replies = Vec::from_iter(info.into_iter().chain([reply]));
            outcomes(redis(0), std::slice::from_ref(&action), &replies)
        };
        assert_eq!(outcome(":0\r\n"), "fail", "{action:?}");
        assert_eq!(outcome("+OK\r\n"), "info", "{action:?}");
    }
    assert_eq!(outcomes(redis(0), &[Action::Elements], &[":1\r\n"]), "info");
}

#[test]
fn etcd_reports_a_mismatch_only_from_a_response_to_its_transaction() {
    let etcd = || Etcd::new(Reads::Linearizable, TTL, 1);
    let bare = http_ok(&json!({"header": {"revision": "1"}}));
    assert_eq!(outcomes(etcd(), &[cas()], &[&bare]), "fail");
    assert_eq!(outcomes(etcd(), &[cas()], &[http_ok(&json!({}))]), "info");
    // The repeated response to the put would pass for that of an absent key.
    let actions = [write(), Action::Read];
    assert_eq!(outcomes(etcd(), &actions, &[bare.repeat(2)]), "ok, fail");
}

#[test]
fn http_sends_no_request_after_a_repeated_response() {
    let http = HttpApi::new(api(&["--write", "PUT /{key} {value}"])).expect("an API");
    let responses = [http_ok(&json!(7)).repeat(2)];
    assert_eq!(outcomes(http, &[write(), write()], &responses), "ok, fail");
}

#[test]
fn postgres_sends_no_statement_after_a_repeated_response() {
    let ready = "Z\0\0\0\x05I";
    let done = format!("C\0\0\0\x0fINSERT 0 1\0{ready}");
    // The login, and finding and creating the tables, take four responses.
    let responses = [ready, ready, ready, ready, &done.repeat(2)];
    let postgres = Postgres::new(Model::Register, None, Warnings::Heed);
    let actions = [write(), Action::Read];
    assert_eq!(outcomes(postgres, &actions, &responses), "ok, fail");
}

#[test]
fn mariadb_sends_no_statement_after_a_repeated_response() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::login::Login;
    use super::mariadb_client::MariaDbClient;
    use super::stream::played::with_connection;

    let packet = |body: &[u8]| [&[body.len() as u8, 0, 0, 1], body].concat();
    let (greeting, ok) = (packet(&[&[10][..], &[0; 50]].concat()), packet(&[0, 1]));
    let address = Address::resolve("127.0.0.1", 1).expect("an address");
    let mariadb = MariaDb::new(Model::Register, None);
    with_connection(async |wire, mut server| {
        let serve = async {
            server.write_all(&greeting).await.expect("it is open");
            for response in [ok.clone(), ok.repeat(2)] {
                assert!(server.read(&mut [0; 1000]).await.expect("a request") > 0);
                server.write_all(&response).await.expect("it is open");
            }
        };
        let client = async {
            let login = Login::default();
            let client = MariaDbClient::handshake(wire, &address, &login).await;
            let mut client = client.expect("a login");
            let (key, action) = ("x".into(), write());
            let operation = Operation { key, action };
            assert!(mariadb.perform(&mut client, &operation).await.is_ok());
            let second = mariadb.perform(&mut client, &operation).await;
            assert!(matches!(second, Err(OpError::Failed(_))), "{second:?}");
        };
        tokio::join!(serve, client);
    });
}

#[test]
fn zookeeper_takes_no_response_with_another_xid() {
    let message = |numbers: &[i32]| -> Vec<u8> {
        let length = [4 * numbers.len() as i32];
        let all = length.iter().chain(numbers);
        all.flat_map(|number| number.to_be_bytes()).collect()
    };
    let (session, done) = (message(&[0, 40_000, 0, 77, 0]), message(&[1, 0, 9, 0]));
    let zookeeper = ZooKeeper::new(Model::Register, TTL);
    let responses = [session, done.clone(), done];
    let actions = [write(), write()];
    assert_eq!(outcomes(zookeeper, &actions, &responses), "ok, info");
}

#[test]
fn lines_leaves_a_server_that_refuses_only_if_it_follows_the_leader() {
    let address = Address::resolve("127.0.0.1", 1).expect("an address");
    for (follows_leader, error, class, leaves) in [
        (true, "not leader", None, true),
        (true, "cas mismatch", None, false),
        (true, "it is 3", Some(FailureClass::Refused), false),
        (true, "cas mismatch", Some(FailureClass::Error), true),
        (false, "not leader", None, false),
    ] {
        let response = json!({"id": 1, "type": "fail", "error": error, "failure": class});
        let response = format!("{response}\n");
        let store = StdioStore::new(follows_leader);
        let (outcome, _) = with_responding_server(&[response], async |wire| {
            let mut wire = store.handshake(wire, &address).await.expect("a handshake");
            let (key, action) = ("x".into(), write());
            store.perform(&mut wire, &Operation { key, action }).await
        });
        let failure = outcome.expect_err("a failure");
        assert_eq!(!failure.keeps_connection(), leaves, "{error}");
        assert_eq!(failure.class(), class);
    }
}

#[test]
fn lines_skips_the_responses_to_other_requests() {
    let response =
        |id: u64, value: u64| format!("{}\n", json!({"id": id, "type": "ok", "value": value}));
    let responses = [response(1, 7), response(1, 7) + &response(2, 8)];
    let reads = [Action::Read, Action::Read];
    let store = StdioStore::default();
    assert_eq!(outcomes(store, &reads, &responses), "ok 7, ok 8");
}
