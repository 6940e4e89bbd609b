//! Follows the operations of the plan's clients, to tell which services worked earlier and have failed since.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::interface::Completion;
use crate::saved::record::Service;
use crate::workload::{ACCOUNTS, OpKind, Operation, Outcome};

/// The number of keys that are retried: those that failed last.
const MAX_KEYS: usize = 32;

#[derive(Debug, Default)]
pub(super) struct Services {
    /// By the key as JSON, and whether the operations write.
    keys: BTreeMap<(String, bool), Option<Failure>>,
    failures: u64,
    /// Whether a key that had not been used before has failed without a fault. Then only a key's own success shows that it works.
    has_bad_key: bool,
    /// Whether a `cas` has been answered. A client need not support it, and may say so with an error.
    has_cas: bool,
    /// Whether a deletion has succeeded, and the latest if it ended in an error.
    deletion: (bool, Option<Operation>),
    /// By the key as JSON.
    locks: BTreeMap<String, Lock>,
    queues: BTreeMap<String, Queue>,
    /// By client, and then by process, function and whether it writes. An entry begins with its first success.
    processes: BTreeMap<String, BTreeMap<(usize, OpKind, bool), LatestResult>>,
    /// The latest read and the latest write that succeeded.
    served: [Option<Operation>; 2],
}

#[derive(Debug)]
struct Failure {
    /// Its position among all failures.
    order: u64,
    key: Json,
    operation: Operation,
}

#[derive(Debug, Default)]
struct Lock {
    /// The client and the session that acquired it last, unless that session has released it.
    holder: Option<(String, u32)>,
    /// The requests that are in flight or have an unknown outcome. Each may yet take the lock.
    open_acquires: u64,
    has_worked: bool,
    /// A request that has failed since the last release.
    refused: Option<Operation>,
}

#[derive(Debug, Default)]
struct Queue {
    /// The acknowledged enqueues, less the dequeues that may have taken an element.
    waiting: i64,
    has_worked: bool,
    /// A dequeue that has got nothing since the last delivery, although an element waited.
    unserved: Option<Operation>,
    /// The clients and processes that have dequeued from it.
    consumers: Vec<(String, usize)>,
}

#[derive(Debug)]
struct LatestResult {
    server: Option<String>,
    is_failing: bool,
}

/// A client process whose latest operation of one kind ended in an error.
#[derive(Debug)]
pub(super) struct FailingProcess {
    pub client: String,
    pub process: usize,
    pub function: OpKind,
    pub is_write: bool,
    pub server: Option<String>,
}

fn key_of(operation: &Operation) -> Json {
    let step = (operation.value.as_ref()).filter(|_| operation.function == OpKind::Txn);
    (step.map(|steps| &steps[0][1]).or(operation.key.as_ref())).map_or(Json::Null, Json::clone)
}

/// The keys of an operation, each with an operation that tests it. A transaction is reduced to one step for each key, since any of
/// them may have made it fail. The keys of a transfer are its two sides, such as `{"from": 3}`.
fn single_key_ops(operation: Operation) -> Vec<(Json, Operation)> {
    let steps = match (operation.function, &operation.value) {
        (OpKind::Txn, Some(Json::Array(steps))) => steps,
        (OpKind::Transfer, Some(transfer)) => {
            let sides =
                ["from", "to"].map(|side| (json!({side: transfer[side]}), operation.clone()));
            return sides.into();
        }
        _ => return vec![(key_of(&operation), operation)],
    };
    let single = |step: &Json| Operation {
        function: OpKind::Txn,
        key: None,
        value: Some(json!([step])),
    };
    // The other steps of the `kafka` workload are polls and aborts.
    let has_key = |step: &&Json| step.get(2).is_some();
    let steps = steps.iter().filter(has_key);
    steps.map(|step| (step[1].clone(), single(step))).collect()
}

impl Failure {
    /// The operations that retry the key. One side of a transfer is tried with every other account, since the partner may have failed.
    fn retries(&self) -> Vec<Operation> {
        let mut retries = vec![self.operation.clone()];
        if let (OpKind::Transfer, Some(transfer)) = (self.operation.function, &self.operation.value)
        {
            let partner = if self.key["from"].is_null() {
                "from"
            } else {
                "to"
            };
            let is_other = |account: &_| transfer["from"] != *account && transfer["to"] != *account;
            retries.extend((0..ACCOUNTS).filter(is_other).map(|account| {
                let mut retry = self.operation.clone();
                retry.value.get_or_insert_default()[partner] = account.into();
                retry
            }));
        }
        retries
    }
}

impl Services {
    pub fn invoke(&mut self, operation: &Operation) {
        let key = || key_of(operation).to_string();
        match operation.function {
            OpKind::Acquire => self.locks.entry(key()).or_default().open_acquires += 1,
            OpKind::Dequeue => self.queues.entry(key()).or_default().waiting -= 1,
            _ => {}
        }
    }

    pub fn complete(&mut self, client: &str, done: Completion, has_faulted: bool) {
        let (function, is_ok) = (done.operation.function, done.outcome == Outcome::Ok);
        self.note_process(client, &done);
        match function {
            OpKind::Acquire | OpKind::Release => self.note_lock(client, &done),
            OpKind::Enqueue | OpKind::Dequeue => self.note_queue(client, &done),
            OpKind::Cas if !done.is_error => self.has_cas = true,
            OpKind::Cas if !self.has_cas => return,
            OpKind::Delete | OpKind::Remove => {
                self.deletion = (
                    self.deletion.0 || is_ok,
                    done.is_error.then(|| done.operation.clone()),
                );
            }
            _ => {}
        }
        // These can succeed without storing anything, or depend on their session.
        if let OpKind::Delete | OpKind::Remove | OpKind::Release | OpKind::Dequeue | OpKind::Poll =
            function
        {
            return;
        }
        for (key, operation) in single_key_ops(done.operation) {
            let entry = (key.to_string(), !operation.only_reads());
            if is_ok {
                let slot = &mut self.served[usize::from(entry.1)];
                if function != OpKind::Cas || slot.is_none() {
                    *slot = Some(operation);
                }
                self.keys.insert(entry, None);
            } else if done.is_error && function != OpKind::Acquire {
                self.has_bad_key |= !has_faulted && !self.keys.contains_key(&entry);
                self.note_failure(entry, key, operation);
            }
        }
    }

    fn note_failure(&mut self, entry: (String, bool), key: Json, operation: Operation) {
        let is_due = match self.keys.get(&entry) {
            // Its shard has worked, as far as the keys before the first fault show.
            None => !self.has_bad_key && self.served(entry.1).is_some(),
            // A store that takes no writes can still report a mismatch.
            Some(failure) => operation.function != OpKind::Cas || failure.is_none(),
        };
        if is_due {
            self.failures += 1;
            let order = self.failures;
            self.keys.insert(
                entry,
                Some(Failure {
                    order,
                    key,
                    operation,
                }),
            );
        }
    }

    /// A final read that succeeds shows that its key can be read. One that fails may have gone to another shard.
    pub fn complete_final_read(&mut self, done: Completion) {
        let reads = single_key_ops(done.operation).into_iter();
        for (key, _) in reads.filter(|_| done.outcome == Outcome::Ok) {
            self.keys.remove(&(key.to_string(), false));
        }
    }

    fn note_process(&mut self, client: &str, done: &Completion) {
        if !self.processes.contains_key(client) {
            self.processes.insert(client.to_owned(), BTreeMap::new());
        }
        let results = self.processes.get_mut(client).expect("it was inserted");
        let operation = &done.operation;
        let kind = (done.process, operation.function, !operation.only_reads());
        if done.outcome == Outcome::Ok || results.contains_key(&kind) {
            let (server, is_failing) = (done.server.clone(), done.is_error);
            results.insert(kind, LatestResult { server, is_failing });
        }
    }

    fn note_lock(&mut self, client: &str, done: &Completion) {
        let key = key_of(&done.operation).to_string();
        let (lock, session) = (
            self.locks.entry(key).or_default(),
            (client.to_owned(), done.session),
        );
        match (done.operation.function, done.outcome) {
            (OpKind::Acquire, Outcome::Ok) => {
                lock.open_acquires -= 1;
                (lock.holder, lock.has_worked) = (Some(session), true);
            }
            (OpKind::Acquire, Outcome::Fail) => {
                lock.open_acquires -= 1;
                lock.refused = Some(done.operation.clone());
            }
            (OpKind::Release, Outcome::Ok) if lock.holder == Some(session) => {
                (lock.holder, lock.refused) = (None, None);
            }
            _ => {}
        }
    }

    fn note_queue(&mut self, client: &str, done: &Completion) {
        let key = key_of(&done.operation).to_string();
        let queue = self.queues.entry(key).or_default();
        if done.operation.function == OpKind::Enqueue {
            return queue.waiting += i64::from(done.outcome == Outcome::Ok);
        }
        let consumer = (client.to_owned(), done.process);
        if !queue.consumers.contains(&consumer) {
            queue.consumers.push(consumer);
        }
        queue.waiting += i64::from(done.outcome != Outcome::Unknown && !done.has_value);
        queue.has_worked |= done.has_value;
        queue.unserved = (!done.has_value && queue.waiting > 0).then(|| done.operation.clone());
    }

    /// An operation of this kind that has succeeded.
    pub fn served(&self, is_write: bool) -> Option<&Operation> {
        self.served[usize::from(is_write)].as_ref()
    }

    /// The failing keys and the free locks that were refused, each with the operations to retry.
    pub fn failing_keys(&self) -> Vec<(Service, Vec<Operation>)> {
        let mut failures = Vec::from_iter(self.keys.values().flatten());
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.order));
        let keys = failures.into_iter().map(|failure| {
            let (key, is_write) = (failure.key.clone(), !failure.operation.only_reads());
            (Service::Key { key, is_write }, failure.retries())
        });
        let is_free =
            |lock: &&Lock| lock.has_worked && lock.holder.is_none() && lock.open_acquires == 0;
        let refused = self.locks.values().filter(is_free);
        let locks = refused.filter_map(|lock| {
            let acquire = lock.refused.clone()?;
            let key = key_of(&acquire);
            Some((Service::Lock { key }, vec![acquire]))
        });
        let all = self.failing_deletion().into_iter().chain(keys).chain(locks);
        all.take(MAX_KEYS).collect()
    }

    /// A failed deletion is retried after a write of what it deletes, since a client may word an absent key like an error.
    fn failing_deletion(&self) -> Option<(Service, Vec<Operation>)> {
        let (true, Some(deletion)) = self.deletion.clone() else {
            return None;
        };
        let served = self
            .served(true)
            .filter(|write| write.function != OpKind::Cas)?;
        let write = Operation {
            function: served.function,
            key: deletion.key.clone(),
            value: deletion.value.clone().or(served.value.clone()),
        };
        let function = deletion.function;
        Some((Service::Deletion { function }, vec![write, deletion]))
    }

    /// Whether an element provably waits in the queue of this dequeue.
    pub fn has_waiting_element(&self, dequeue: &Operation) -> bool {
        let queue = self.queues.get(&key_of(dequeue).to_string());
        queue.is_some_and(|queue| queue.waiting > 0)
    }

    /// The queues that deliver nothing although an element waits, each with a dequeue and its consumers.
    pub fn stalled_queues(&self) -> impl Iterator<Item = (Service, Operation, &[(String, usize)])> {
        let waiting = (self.queues.values()).filter(|queue| queue.has_worked && queue.waiting > 0);
        waiting.filter_map(|queue| {
            let dequeue = queue.unserved.clone()?;
            let key = key_of(&dequeue);
            Some((Service::Delivery { key }, dequeue, &queue.consumers[..]))
        })
    }

    pub fn failing_processes(&self) -> impl Iterator<Item = FailingProcess> {
        self.processes.iter().flat_map(|(client, results)| {
            let failing = results.iter().filter(|(_, result)| result.is_failing);
            failing.map(|(&(process, function, is_write), result)| FailingProcess {
                client: client.clone(),
                process,
                function,
                is_write,
                server: result.server.clone(),
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each step is `fault`, or `SESSION FUNCTION KEY RESULT`. The result is `ok`, a `value`, `refused`, an `error` or `unknown`.
    fn after(script: &str) -> Services {
        let (mut services, mut has_faulted) = (Services::default(), false);
        for step in script.split(", ") {
            if step == "fault" {
                has_faulted = true;
                continue;
            }
            let [session, function, key, result] = step.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{step}");
            };
            let operation = Operation {
                key: Some(key.into()),
                function: serde_json::from_value(function.into()).expect("a function"),
                value: None,
            };
            services.invoke(&operation);
            let session = session.parse().expect("a session");
            let done = Completion {
                id: 0,
                session,
                process: session as usize,
                operation,
                outcome: match result {
                    "ok" | "value" => Outcome::Ok,
                    "unknown" => Outcome::Unknown,
                    _ => Outcome::Fail,
                },
                has_value: result == "value",
                response: Json::Null,
                is_unreached: false,
                is_error: matches!(result, "error" | "unknown"),
                error: None,
                server: None,
            };
            services.complete("load1", done, has_faulted);
        }
        services
    }

    #[test]
    fn a_key_or_lock_is_retried_only_if_it_worked_and_is_able_to() {
        let cycle = "0 acquire k value, 0 release k ok";
        for (script, is_retried) in [
            ("0 write k ok, 0 write k error, 0 write j ok", true),
            ("0 write k ok, 0 write k error, 0 read k value", true),
            ("0 write k ok, 0 write k error, 0 cas k refused", true),
            ("0 write k ok, 0 write k error, 1 write k ok", false),
            ("0 write j ok, 0 write k error", false),
            ("0 write j ok, fault, 0 write k error", true),
            (
                "0 write j ok, 0 write i error, fault, 0 write k error",
                false,
            ),
            ("0 write k ok, 0 delete k ok, 0 delete k error", true),
            ("0 write k ok, 0 delete k error", false),
            ("0 write k ok, 0 cas k refused", false),
            ("0 write k ok, 0 cas k error", false),
            ("0 write k ok, 0 cas j refused, 0 cas k error", true),
            (&format!("{cycle}, 1 acquire k refused"), true),
            (&format!("1 acquire k refused, {cycle}"), false),
            (
                &format!("1 acquire k unknown, {cycle}, 2 acquire k refused"),
                false,
            ),
            ("0 acquire k value, 1 acquire k refused", false),
            (
                "0 acquire k value, 0 release k error, 1 acquire k refused",
                false,
            ),
            (
                "0 acquire k value, 1 acquire k value, 0 release k ok, 2 acquire k refused",
                false,
            ),
        ] {
            assert_eq!(
                after(script).failing_keys().len(),
                usize::from(is_retried),
                "{script}"
            );
        }
    }

    #[test]
    fn a_queue_is_stalled_only_if_an_element_provably_waits() {
        let start = "0 enqueue q ok, 0 dequeue q value";
        for (script, is_stalled) in [
            ("0 enqueue q ok, 1 dequeue q ok", true),
            ("1 dequeue q ok, 0 enqueue q ok", false),
            ("0 enqueue q unknown, 1 dequeue q ok", false),
            ("0 enqueue q ok, 2 dequeue q unknown, 1 dequeue q ok", false),
            (
                "0 enqueue q ok, 0 enqueue q ok, 1 dequeue q ok, 2 dequeue q value",
                false,
            ),
        ] {
            let services = after(&format!("{start}, {script}"));
            assert_eq!(
                services.stalled_queues().count(),
                usize::from(is_stalled),
                "{script}"
            );
        }
    }

    #[test]
    fn a_process_fails_only_in_what_it_has_done_before() {
        let services = after("0 write k ok, 0 write j error, 0 read k value, 1 write k error");
        let failing = services
            .failing_processes()
            .map(|it| (it.process, it.function));
        assert_eq!(Vec::from_iter(failing), [(0, OpKind::Write)]);
    }
}
