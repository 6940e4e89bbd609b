//! Drives `paxosctl speak` as the harness does.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use paxosctl::internal::jsonl::{ClientLine, ClientResponse, Outcome, Reader, write_request};
use paxosctl_engine::workload::FailureClass;
use serde_json::Value;

pub struct ClientProcess {
    child: Child,
    stdin: ChildStdin,
    stdout: ChildStdout,
    reader: Reader,
    parsed: Vec<ClientLine>,
    last_id: u64,
    /// Responses that arrived before they were awaited.
    early_responses: BTreeMap<u64, ClientResponse>,
}

impl ClientProcess {
    /// Starts the client and waits until it is ready.
    #[track_caller]
    pub fn start(mut command: Command) -> ClientProcess {
        let command = command.stdin(Stdio::piped()).stderr(Stdio::inherit());
        let mut child = command.spawn().expect("paxosctl starts");
        let mut client = ClientProcess {
            stdin: child.stdin.take().expect("piped"),
            stdout: child.stdout.take().expect("piped"),
            child,
            reader: Reader::new(),
            parsed: Vec::new(),
            last_id: 0,
            early_responses: BTreeMap::new(),
        };
        let ready = client.next_line();
        assert!(matches!(ready, ClientLine::Ready { .. }), "{ready:?}");
        client
    }

    /// Sends a request without waiting for the response. Returns the request's id.
    pub fn send(&mut self, f: &str, key: &Value, value: &Value) -> u64 {
        self.last_id += 1;
        let present = |value| Some(value).filter(|value: &&Value| !value.is_null());
        let mut line = Vec::new();
        write_request(&mut line, self.last_id, f, present(key), present(value));
        self.stdin.write_all(&line).expect("it listens");
        self.last_id
    }

    /// Appends the request's own id to a log, without waiting for the response.
    pub fn send_append(&mut self) {
        let id = self.last_id + 1;
        self.send("append", &Value::Null, &id.into());
    }

    /// Sends a request and waits for the response.
    #[track_caller]
    pub fn call(&mut self, f: &str, key: &Value, value: &Value) -> ClientResponse {
        let id = self.send(f, key, value);
        self.response(id)
    }

    /// Executes an operation that must succeed, and returns its value.
    #[track_caller]
    pub fn ok(&mut self, f: &str, key: &Value, value: &Value) -> Value {
        let response = self.call(f, key, value);
        match response.outcome {
            Outcome::Ok { value } => value.unwrap_or_default(),
            other => panic!("{f} {key} {value}: {other:?}"),
        }
    }

    /// Executes an operation that must fail definitely, and returns the error.
    #[track_caller]
    pub fn fails(&mut self, f: &str, key: &Value, value: &Value) -> String {
        self.failure(f, key, value).0
    }

    /// Like [`Self::fails`], with the class that the client declares.
    #[track_caller]
    pub fn failure(
        &mut self,
        f: &str,
        key: &Value,
        value: &Value,
    ) -> (String, Option<FailureClass>) {
        let response = self.call(f, key, value);
        match response.outcome {
            Outcome::Fail { error, class } => (error, class),
            other => panic!("{f} {key} {value}: {other:?}"),
        }
    }

    /// Number of requests sent.
    pub fn request_count(&self) -> usize {
        self.last_id as usize
    }

    /// Reads the next response, to any request.
    #[track_caller]
    pub fn next_response(&mut self) -> ClientResponse {
        match self.next_line() {
            ClientLine::Answer(response) => response,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn response(&mut self, id: u64) -> ClientResponse {
        loop {
            if let Some(response) = self.early_responses.remove(&id) {
                return response;
            }
            let response = self.next_response();
            self.early_responses.insert(response.id, response);
        }
    }

    #[track_caller]
    fn next_line(&mut self) -> ClientLine {
        let mut chunk = [0; 64 << 10];
        while self.parsed.is_empty() {
            let length = self.stdout.read(&mut chunk).expect("readable");
            assert!(length > 0, "it has ended");
            self.reader.feed(&chunk[..length], &mut self.parsed);
        }
        self.parsed.remove(0)
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
