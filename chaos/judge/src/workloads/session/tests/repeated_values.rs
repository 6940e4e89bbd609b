//! Tests on registers whose values repeat, above all through deletes, so that reads have several possible sources.

use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use super::*;

const REQUIREMENTS: [Requirement; 7] = [
    Requirement::Sequential,
    Requirement::Guarantees(&Guarantee::ALL),
    Requirement::Guarantees(&[Guarantee::ReadYourWrites]),
    Requirement::Guarantees(&[Guarantee::MonotonicReads]),
    Requirement::Guarantees(&[Guarantee::WritesFollowReads]),
    Requirement::Guarantees(&[Guarantee::MonotonicReads, Guarantee::MonotonicWrites]),
    Requirement::Guarantees(&[Guarantee::MonotonicReads, Guarantee::WritesFollowReads]),
];

/// A sequentially consistent store under concurrent clients, like that of `paxosctl bench check`.
#[derive(Debug, Clone, Copy)]
struct Store {
    operations: usize,
    keys: u32,
    clients: usize,
    /// Number of the clients that only read, so that their own writes never make them catch up.
    readers: usize,
    /// Maximum number of writes that a read misses. With 0 the store is linearizable.
    lag: usize,
    /// Share of writes without a response. Half of them take effect, and each ends its session.
    indeterminate: f64,
    /// Whether one operation in five is a delete, rather than a write.
    has_deletes: bool,
    /// Number of distinct values that are written.
    values: usize,
    /// What one read in 20 returns in place of the right value.
    bug: Option<Bug>,
}

#[derive(Debug, Clone, Copy)]
enum Bug {
    /// The value that a delete removed.
    DeletedValue,
    /// `null`, although the key has a value.
    StaleNull,
}

#[derive(Default)]
struct Client {
    session: u32,
    /// The number of writes that the session has seen.
    seen: usize,
    /// The operation in flight, and whether it has been executed.
    open: Option<(usize, bool)>,
}

impl Store {
    const DEFAULT: Store = Store {
        operations: 3000,
        keys: 10,
        clients: 10,
        readers: 2,
        lag: 50,
        indeterminate: 0.02,
        has_deletes: true,
        values: usize::MAX,
        bug: None,
    };

    fn without_deletes(self) -> Store {
        Store {
            has_deletes: false,
            ..self
        }
    }

    fn history(self, seed: u64) -> History {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let client = |session| Client {
            session,
            ..Client::default()
        };
        let mut clients: Vec<Client> = (0..self.clients as u32).map(client).collect();
        // For each key, its values with the number of all writes up to each.
        let mut versions = vec![vec![(0, Json::Null)]; self.keys as usize];
        let (mut ops, mut times): (Vec<Op>, Vec<(u64, u64)>) = Default::default();
        let (mut sessions, mut writes, mut completed, mut now_us) = (self.clients as u32, 0, 0, 0);
        while completed < self.operations {
            now_us += 1;
            let number = rng.random_range(0..self.clients);
            let client = &mut clients[number];
            match client.open.take() {
                None if ops.len() == self.operations => {}
                None => {
                    let new = json!(ops.len() % self.values);
                    let (function, value) = match rng.random_range(0..20) {
                        _ if number < self.readers => (OpKind::Read, Json::Null),
                        0..5 => (OpKind::Read, Json::Null),
                        5..10 if self.has_deletes => (OpKind::Write, Json::Null),
                        5..17 => (OpKind::Write, new),
                        _ => (OpKind::Cas, new),
                    };
                    let key = rng.random_range(0..self.keys);
                    let is_acked = function == OpKind::Read || !rng.random_bool(self.indeterminate);
                    client.open = Some((ops.len(), false));
                    ops.push((client.session, function, key, value, is_acked));
                    times.push((now_us, NEVER));
                }
                Some((at, false)) => {
                    client.open = Some((at, true));
                    let (_, function, key, value, is_acked) = &mut ops[at];
                    let versions = &mut versions[*key as usize];
                    if *function == OpKind::Read {
                        let lag = rng.random_range(0..=self.lag.min(writes));
                        client.seen = client.seen.max(writes - lag);
                        let seen = versions.partition_point(|version| version.0 <= client.seen);
                        *value = self.read(&versions[..seen], rng);
                        continue;
                    }
                    let written = value.clone();
                    if *function == OpKind::Cas {
                        *value = json!([versions[versions.len() - 1].1, written]);
                    }
                    if *is_acked || rng.random() {
                        writes += 1;
                        versions.push((writes, written));
                        client.seen = writes;
                    }
                }
                Some((at, true)) => {
                    completed += 1;
                    times[at].1 = now_us;
                    if !ops[at].4 {
                        (client.session, client.seen) = (sessions, 0);
                        sessions += 1;
                    }
                }
            }
        }
        let mut history = history(&ops);
        for (operation, times) in history.operations.iter_mut().zip(times) {
            (operation.called_us, operation.returned_us) = times;
        }
        history
    }

    fn read(self, versions: &[(usize, Json)], rng: &mut ChaCha8Rng) -> Json {
        let mut values = versions.iter().rev().map(|version| version.1.clone());
        let value = match self.bug {
            Some(Bug::DeletedValue) if rng.random_ratio(1, 20) => {
                values.find(|value| !value.is_null())
            }
            Some(Bug::StaleNull) if rng.random_ratio(1, 20) => None,
            _ => values.next(),
        };
        value.unwrap_or_default()
    }
}

/// The verdict on a history, and the work that it took.
fn decide(history: &History, requirement: Requirement) -> (Option<bool>, usize) {
    let context = Context::new(history, Model::Register, false, END);
    let budget = WorkBudget::new(None);
    let verdict = satisfies(&SessionSteps::new(&context), requirement, &budget);
    (verdict, budget.spent())
}

/// Linearizable and lagging stores, with few and many keys, with and without indeterminate writes.
fn correct_stores(operations: usize) -> impl Iterator<Item = Store> {
    let shapes = [1, 10, 1000].map(|keys| [(keys, 0), (keys, 50), (keys, 2000)]);
    shapes.into_iter().flatten().flat_map(move |(keys, lag)| {
        [0.0, 0.02].map(|indeterminate| Store {
            operations,
            keys,
            lag,
            indeterminate,
            ..Store::DEFAULT
        })
    })
}

#[test]
fn deletes_add_little_work() {
    for (seed, store) in (0..).zip(correct_stores(1000)) {
        let (plain, with_deletes) = (store.without_deletes().history(seed), store.history(seed));
        for requirement in REQUIREMENTS {
            let (_, plain_work) = decide(&plain, requirement);
            let (verdict, work) = decide(&with_deletes, requirement);
            assert_eq!(verdict, Some(true), "{store:?}, {requirement:?}");
            assert!(
                work <= 2 * plain_work,
                "{work} against {plain_work}: {store:?}, {requirement:?}"
            );
        }
    }
}

#[test]
fn other_repeated_values_add_little_work() {
    let store = Store {
        values: 5,
        indeterminate: 0.0,
        ..Store::DEFAULT
    };
    for requirement in REQUIREMENTS {
        let (verdict, work) = decide(&store.history(0), requirement);
        assert_eq!(verdict, Some(true), "{requirement:?}");
        assert!(work < 30 * store.operations, "{work}: {requirement:?}");
    }
}

#[test]
fn bugs_among_deletes_are_found_and_minimized() {
    for bug in [Bug::DeletedValue, Bug::StaleNull] {
        let store = Store {
            keys: 3,
            bug: Some(bug),
            ..Store::DEFAULT
        };
        let history = store.history(1);
        let context = Context::new(&history, Model::Register, false, END);
        for requirement in &REQUIREMENTS[..2] {
            let (verdict, work) = decide(&history, *requirement);
            assert_eq!(verdict, Some(false), "{bug:?}, {requirement:?}");
            assert!(
                work < 200 * store.operations,
                "{work}: {bug:?}, {requirement:?}"
            );
            let violation = explain(&SessionSteps::new(&context), *requirement, "");
            assert!(violation.operations.len() <= 12, "{}", violation.message);
        }
    }
}

#[test]
fn a_read_that_no_delete_explains_is_reported_without_the_deletes() {
    let rounds = |values: std::ops::Range<u32>| -> String {
        values
            .map(|value| format!("w0={value} w0=null r0=null "))
            .collect()
    };
    let text = format!("{} w0=0 r0=null {}", rounds(1..100), rounds(100..200));
    let ops = script(Model::Register, &text);
    for order in [SessionOrder::Sequential, SessionOrder::Session] {
        let found = check(Model::Register, order, &ops);
        let violation = found.iter().find_map(|check| check.violations.first());
        let violation = violation.expect("a violation");
        assert_eq!(violation.operations, [298, 297], "{}", violation.message);
        assert!(violation.message.contains("no other write or delete"));
    }
}

fn thread_cpu_time() -> Duration {
    let time = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID);
    time.expect("each thread has this clock").into()
}

/// `cargo test --release -p paxosctl-judge --lib manual_cost_of_deletes -- --ignored --nocapture`
#[test]
#[ignore = "manual: prints figures"]
fn manual_cost_of_deletes() {
    let orders = [SessionOrder::Sequential, SessionOrder::Session];
    let orders = [&orders[..], &Guarantee::ALL.map(SessionOrder::Only)].concat();
    let seconds = |history: &History, order| {
        let context = Context::new(history, Model::Register, false, END);
        let start = thread_cpu_time();
        let found = checks(&context, order);
        assert!(found.iter().all(|check| check.is_silent()), "{found:?}");
        (thread_cpu_time() - start).as_secs_f64()
    };
    println!("milliseconds with deletes, and their ratio to those without, for {orders:?}");
    for operations in [10_000, 100_000] {
        for (seed, store) in (0..).zip(correct_stores(operations)) {
            let (plain, with_deletes) =
                (store.without_deletes().history(seed), store.history(seed));
            let Store {
                keys,
                lag,
                indeterminate,
                ..
            } = store;
            print!(
                "{operations:6} operations, {keys:4} keys, lag {lag:4}, {indeterminate:4} unknown:"
            );
            for &order in &orders {
                // The median of five pairs of runs, because the machine's speed drifts.
                let mut pairs = [(); 5].map(|()| {
                    let time = seconds(&with_deletes, order);
                    (time / seconds(&plain, order), time)
                });
                pairs.sort_by(|one, other| one.0.total_cmp(&other.0));
                let (ratio, time) = pairs[2];
                print!(" {:6.1} {ratio:4.2}", 1e3 * time);
            }
            println!();
        }
    }
}
