//! The watch stream against a mock gRPC server.

use std::time::{Duration, Instant};

use bytes::Bytes;
use serde_json::{Value, json};

use super::watch::{METHOD, WatchStream, field::*};
use crate::clients::address::Address;
use crate::clients::grpc::{GrpcStream, frame};
use crate::clients::protobuf::{bytes_field, number_field};
use crate::clients::stream::OpError;
use crate::clients::stream::played::with_connection;

const ALL: u64 = u64::MAX;

fn message(numbers: &[(u64, u64)], slices: &[(u64, &[u8])]) -> Vec<u8> {
    let mut message = Vec::new();
    numbers
        .iter()
        .for_each(|&(field, it)| number_field(&mut message, field, it));
    slices
        .iter()
        .for_each(|&(field, it)| bytes_field(&mut message, field, it));
    message
}

/// A response without events. Without further fields, it is a progress notification.
fn control(watch: u64, revision: u64, fields: &[(u64, u64)]) -> Bytes {
    let header = message(&[(REVISION, revision)], &[]);
    frame(&message(
        &[&[(WATCH_ID, watch)], fields].concat(),
        &[(HEADER, &header)],
    ))
}

/// An event of the key `k`. An empty value stands for a deletion.
fn change(watch: u64, revision: u64, value: &str) -> Bytes {
    let pair = message(
        &[(MOD_REVISION, revision)],
        &[(KEY, b"watch/k"), (VALUE, value.as_bytes())],
    );
    let event = message(&[(TYPE, value.is_empty().into())], &[(KV, &pair)]);
    frame(&message(&[(WATCH_ID, watch)], &[(EVENTS, &event)]))
}

struct Mock {
    client: WatchStream,
    server: h2::SendStream<Bytes>,
}

impl Mock {
    /// Sends the responses, and polls these watches until `count` events and compaction errors have arrived.
    async fn exchange(
        &mut self,
        ids: &[u64],
        responses: &[Bytes],
        count: usize,
    ) -> Result<Value, OpError> {
        self.server
            .send_data(responses.concat().into(), false)
            .expect("it is open");
        let watches: Value = ids.iter().map(|id| json!({"id": id, "from": 1})).collect();
        let poll =
            serde_json::from_value(json!({"watches": watches, "progress": true})).expect("a poll");
        let (mut received, begun) = (vec![Vec::new(); ids.len()], Instant::now());
        while received.concat().len() < count && begun.elapsed() < Duration::from_secs(60) {
            for (all, batch) in received.iter_mut().zip(self.client.poll(&poll).await?) {
                all.extend(batch.events.iter().map(|event| json!(event)));
                all.extend(batch.compacted.map(|oldest| json!({"compacted": oldest})));
            }
        }
        Ok(json!(received))
    }
}

fn with_mock(test: impl AsyncFnOnce(Mock)) {
    with_connection(async |wire, socket| {
        let address = Address::resolve("127.0.0.1", 0).expect("an address");
        let grpc = GrpcStream::open(wire, &address, METHOD, None)
            .await
            .expect("a stream");
        let mut connection = h2::server::handshake(socket).await.expect("HTTP/2");
        let (_request, mut respond) = connection.accept().await.expect("a call").expect("a call");
        tokio::spawn(async move { connection.accept().await.map(drop) });
        let server = respond
            .send_response(http::Response::new(()), false)
            .expect("it is open");
        test(Mock {
            client: WatchStream::new(grpc),
            server,
        })
        .await;
    });
}

#[test]
fn duplicated_and_interleaved_responses_reach_their_watches_unchanged() {
    with_mock(async |mut mock| {
        let responses = [
            control(1, 9, &[(CREATED, 1)]),
            change(1, 5, "7"),
            control(2, 9, &[(CREATED, 1)]),
            control(2, 9, &[(CREATED, 1)]),
            change(2, 6, ""),
            change(1, 5, "7"),
            control(ALL, 9, &[]),
            change(2, 5, "7"),
            control(1, 0, &[(CANCELED, 1), (COMPACT_REVISION, 12)]),
        ];
        let first = json!([[5, "k", 7], [5, "k", 7], [9], {"compacted": 12}]);
        let second = json!([[6, "k", null], [9], [5, "k", 7]]);
        let received = mock.exchange(&[10, 20], &responses, 7).await;
        assert_eq!(received.expect("batches"), json!([first, second]));
    });
}

#[test]
fn delayed_responses_are_neither_lost_nor_given_to_a_later_watch() {
    with_mock(async |mut mock| {
        let split = change(1, 6, "8");
        let responses = [
            control(1, 9, &[(CREATED, 1)]),
            change(1, 5, "7"),
            split.slice(..9),
        ];
        let received = mock.exchange(&[10, 20], &responses, 1).await;
        assert_eq!(received.expect("batches"), json!([[[5, "k", 7]], []]));
        // The third watch replaces the second. The first two notifications may answer requests from before that.
        let responses = [
            split.slice(9..),
            change(2, 5, "7"),
            control(2, 9, &[(CANCELED, 1)]),
            control(ALL, 8, &[]),
            control(3, 9, &[(CREATED, 1)]),
            control(ALL, 9, &[]),
            control(ALL, 10, &[]),
        ];
        let received = mock.exchange(&[10, 30], &responses, 5).await;
        assert_eq!(
            received.expect("batches"),
            json!([[[6, "k", 8], [8], [9], [10]], [[10]]])
        );
    });
}

#[test]
fn a_backlog_of_small_frames_does_not_end_the_stream() {
    with_mock(async |mut mock| {
        for revision in 1..=4000 {
            mock.server
                .send_data(change(1, revision, "7"), false)
                .expect("it is open");
        }
        // The frames pile up while nobody polls.
        for _ in 0..1000 {
            tokio::task::yield_now().await;
        }
        let received = mock.exchange(&[10], &[], 4000).await.expect("batches");
        assert_eq!(received[0][3999], json!([4000, "k", 7]));
    });
}

#[test]
fn a_cancelled_watch_or_a_malformed_response_fails_the_poll() {
    for response in [
        control(1, 9, &[(CANCELED, 1)]),
        control(ALL, 9, &[(CREATED, 1), (CANCELED, 1)]),
        frame(&[0xff]),
        Bytes::from_static(b"<html>"),
    ] {
        with_mock(async |mut mock| assert!(mock.exchange(&[10], &[response], 1).await.is_err()));
    }
}
