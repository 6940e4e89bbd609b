use tokio::io::AsyncWriteExt;

use super::super::stream::played::{with_connection, with_mock_server};
use super::*;

#[test]
fn keys_are_one_part_of_a_subject() {
    assert_eq!(token("x-1_Z"), "x-1_Z");
    assert_eq!(token("a.b *>=ä"), "a=2Eb=20=2A=3E=3D=C3=A4");
}

/// Outcome of a publish to which the server sends this response.
fn published(response: &str) -> Result<u64, OpError> {
    let script =
        format!("INFO {{\"server_name\":\"s1\",\"max_payload\":100}}\r\nPONG\r\n{response}");
    with_mock_server(script.as_bytes(), async |wire| {
        let mut client = connect(wire).await?;
        Nats::new(Model::Register, None, None, 1)
            .publish(&mut client, "x", Some(9), Some(&1.into()))
            .await
    })
}

#[test]
fn leader_storage_error_is_indeterminate() {
    let respond_with = |json: &str| {
        let length = json.len();
        published(&format!("MSG _INBOX.me.1 1 {length}\r\n{json}\r\n"))
    };
    let error = |code: u16| respond_with(&format!(r#"{{"error":{{"code":{code},"err_code":1}}}}"#));
    assert!(respond_with(r#"{"stream":"x","seq":1}"#).is_ok());
    for code in [408, 500, 503, 0] {
        assert!(
            matches!(error(code), Err(OpError::Indeterminate(_))),
            "{code}"
        );
    }
    assert!(matches!(error(400), Err(OpError::Rejected(_))));
    let status = |status: u16| {
        let headers = format!("NATS/1.0 {status}\r\n\r\n");
        published(&format!("HMSG _INBOX.me.1 1 16 16\r\n{headers}\r\n"))
    };
    // No responders.
    assert!(matches!(status(503), Err(OpError::Failed(_))));
    assert!(matches!(status(500), Err(OpError::Indeterminate(_))));
    assert!(matches!(published(""), Err(OpError::Indeterminate(_))));
}

#[test]
fn a_set_shows_duplicated_messages_but_not_repeated_adds() {
    let entries = [(1, "a"), (1, "b"), (2, "c"), (3, "d"), (2, "c")];
    let entries = entries.map(|(value, add)| (value.into(), add.into()));
    assert_eq!(elements(entries.into()), json!([1, 2, 3, 2]));
}

/// Reads a log from a server that reports an empty stream and this `cluster` info.
fn read_with_cluster_info(cluster: &str) -> Result<Vec<Entry>, OpError> {
    let info = format!(r#"{{"state":{{"first_seq":0,"last_seq":0}},"cluster":{cluster}}}"#);
    let script = format!(
        "INFO {{\"server_name\":\"s1\",\"max_payload\":100}}\r\nPONG\r\nMSG _INBOX.me.1 1 {}\r\n{info}\r\n",
        info.len()
    );
    with_mock_server(script.as_bytes(), async |wire| {
        let mut client = connect(wire).await?;
        let nats = Nats::new(Model::Log, None, None, 1);
        nats.entries(&mut client, "x").await
    })
}

#[test]
fn read_of_a_leaderless_stream_fails() {
    let alone = read_with_cluster_info(r#"{"name":"c","replicas":[{"name":"s1"}]}"#);
    assert!(matches!(alone, Err(OpError::Failed(_))), "{alone:?}");
    for cluster in [r#"{"name":"c","leader":"s2"}"#, "null"] {
        assert!(
            read_with_cluster_info(cluster)
                .expect("an answer")
                .is_empty()
        );
    }
}

const GREETING: &str = "INFO {\"server_name\":\"s1\",\"max_payload\":1000}\r\nPONG\r\n";

fn response(request: u64, body: &str) -> String {
    format!("MSG _INBOX.me.{request} 1 {}\r\n{body}\r\n", body.len())
}

/// A consumer's delivery with this number, of a one-digit value.
fn delivery(subject: &str, sid: u64, number: u64, value: u8) -> String {
    format!("MSG {subject} {sid} $JS.ACK.s.c.1.{number}.{number}.0.0 1\r\n{value}\r\n")
}

fn with_messages<T>(messages: &[String], test: impl AsyncFnOnce(&mut NatsClient) -> T) -> T {
    let script = GREETING.to_owned() + &messages.concat();
    with_mock_server(script.as_bytes(), async |wire| {
        test(&mut connect(wire).await.expect("a greeting")).await
    })
}

fn values(entries: Result<Vec<Entry>, OpError>) -> Option<Value> {
    Some(entries.ok()?.into_iter().map(|(value, _)| value).collect())
}

#[test]
fn a_dequeue_returns_only_a_new_delivery_of_its_queue() {
    let created = response(1, r#"{"type":"consumer_create_response"}"#);
    let messages = [
        created.clone(),
        created,
        "HMSG _INBOX.me.1 1 16 16\r\nNATS/1.0 404\r\n\r\n\r\n".into(),
        delivery("paxosctl_queue.other", 1, 9, 9),
        delivery("paxosctl_queue.q", 1, 1, 7),
        response(3, ""),
        response(3, ""),
        delivery("paxosctl_queue.q", 1, 1, 7),
        delivery("paxosctl_queue.q", 1, 2, 8),
        response(5, ""),
    ];
    let nats = Nats::new(Model::Queue, None, None, 1);
    with_messages(&messages, async |client| {
        for wanted in [7, 8] {
            let taken = nats.dequeue(client, "q").await.expect("an element");
            assert_eq!(taken, Some(wanted.into()));
        }
    });
}

#[test]
fn a_read_by_sequence_waits_for_every_message() {
    let stored = |seq: u64| {
        let data = STANDARD.encode(seq.to_string());
        let body = json!({"message": {"subject": "x", "seq": seq, "data": data}});
        response(seq, &body.to_string())
    };
    let error = |code: u64| {
        let body = json!({"error": {"code": 404, "err_code": code}});
        response(2, &body.to_string())
    };
    let read = |messages: &[String]| {
        let nats = Nats::new(Model::Log, None, None, 1);
        values(with_messages(messages, async |client| {
            nats.fetch_by_sequence(client, "x", 1..=3).await
        }))
    };
    let repeated = [stored(3), stored(3), stored(1), stored(2)];
    assert_eq!(read(&repeated), Some(json!([1, 2, 3])));
    let deleted = [stored(1), error(NO_MESSAGE), stored(3)];
    assert_eq!(read(&deleted), Some(json!([1, 3])));
    assert_eq!(read(&[stored(1), error(NO_STREAM), stored(3)]), None);
}

#[test]
fn a_read_by_consumer_takes_each_of_its_own_deliveries_once() {
    let messages = [
        delivery("x", 2, 1, 1),
        // The first consumer continues after the first read has ended.
        delivery("x", 2, 2, 9),
        response(2, r#"{"error":{"code":500}}"#),
        delivery("x", 3, 1, 1),
        delivery("x", 3, 1, 1),
        delivery("x", 3, 3, 3),
        delivery("x", 3, 2, 2),
    ];
    let nats = Nats::new(Model::Log, None, None, 1);
    with_messages(&messages, async |client| {
        for (count, wanted) in [(1, json!([1])), (3, json!([1, 2, 3]))] {
            let entries = nats.fetch_by_consumer(client, "x", count).await;
            assert_eq!(values(entries), Some(wanted));
        }
    });
}

#[test]
fn a_pong_that_cannot_be_sent_is_indeterminate() {
    let error = with_connection(async |wire, mut server| {
        let script = format!("{GREETING}{}", "PING\r\n".repeat(100));
        let sent = server.write_all(script.as_bytes()).await;
        sent.expect("it is open");
        let mut client = connect(wire).await.expect("a greeting");
        // Closing with unread data resets the connection.
        drop(server);
        client.message().await.expect_err("it is closed")
    });
    assert!(matches!(error, OpError::Indeterminate(_)), "{error:?}");
}

async fn connect(wire: BufferedStream) -> Result<NatsClient, OpError> {
    let address = Address::resolve("127.0.0.1", 4222).expect("an address");
    NatsClient::handshake(wire, &address, "me", &Login::default()).await
}

#[test]
fn a_conflict_is_definite_only_if_the_key_has_a_later_write() {
    for (code, description, is_definite) in [
        (10071, "wrong last sequence: 10", true),
        (10071, "wrong last sequence: 9", false),
        (10071, "wrong last sequence: 8", false),
        (10164, "wrong last sequence", false),
        (10158, "duplicate message id is in process", false),
    ] {
        let error = json!({"error": {"code": 400, "err_code": code, "description": description}});
        let outcome = published(&response(1, &error.to_string()));
        assert!(
            matches!(
                (&outcome, is_definite),
                (Err(OpError::Aborted(_)), true) | (Err(OpError::Indeterminate(_)), false)
            ),
            "{outcome:?}"
        );
    }
}
