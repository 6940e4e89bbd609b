//! Compares the lock checker with a brute-force reference, on histories from a simulated lock service that is sometimes
//! wrong.

use proptest::prelude::*;

use crate::linearizability::{Budget, Lock, ModelKind, Verdict, import, import_fenced, judge};

#[derive(Debug, Clone)]
struct Op {
    acquires: bool,
    client: u8,
    token: Option<i64>,
    called: u32,
    /// `None` if indeterminate.
    returned: Option<u32>,
}

/// Holder, nesting depth and highest token.
type State = (Option<u8>, u32, Option<i64>);

/// The state after `op`, if it is legal.
fn apply(lock: Lock, (holder, times, highest): State, op: &Op) -> Option<State> {
    let client = if lock == Lock::Plain { 0 } else { op.client };
    if op.acquires {
        let is_again = lock == Lock::Reentrant && holder == Some(client);
        let is_stale = lock == Lock::Fenced && op.token.is_some() && op.token <= highest;
        ((holder.is_none() || is_again) && !is_stale).then_some((
            Some(client),
            times + 1,
            op.token.or(highest),
        ))
    } else {
        let left = (times > 1).then_some(client);
        (holder == Some(client)).then_some((left, times.saturating_sub(1), highest))
    }
}

/// Tries every order, with every subset of the indeterminate operations.
fn brute_force(lock: Lock, ops: &[Op], linearized: u32, state: State) -> bool {
    let open = |index: &usize| linearized & (1 << index) == 0;
    let returned = |index: usize| ops[index].returned.unwrap_or(u32::MAX);
    let mut left = (0..ops.len()).filter(open);
    if left.all(|index| ops[index].returned.is_none()) {
        return true;
    }
    let first = (0..ops.len()).filter(open).map(returned).min();
    (0..ops.len()).filter(open).any(|index| {
        first > Some(ops[index].called)
            && apply(lock, state, &ops[index])
                .is_some_and(|state| brute_force(lock, ops, linearized | 1 << index, state))
    })
}

fn edn(ops: &[Op]) -> String {
    let mut lines = Vec::new();
    for (process, op) in ops.iter().enumerate() {
        let function = if op.acquires { "acquire" } else { "release" };
        let line = |kind: &str, token: String| {
            format!(
                "{{:process {process} :type :{kind} :f :{function} :value {{:client {}{token}}}}}\n",
                op.client
            )
        };
        lines.push((op.called, line("invoke", String::new())));
        if let Some(returned) = op.returned {
            let token = op.token.map(|token| format!(" :fence {token}"));
            lines.push((returned, line("ok", token.unwrap_or_default())));
        }
    }
    lines.sort();
    lines.into_iter().map(|(_, line)| line).collect()
}

/// Client, whether it acquires, duration, linearization point, outcome, and whether the service errs.
type OpParams = (u8, bool, u8, u8, u8, u8);

/// Simulates the lock service. Rejected requests are omitted.
fn simulate_service(lock: Lock, params: &[OpParams]) -> Vec<Op> {
    let mut requests: Vec<(u32, Op, u8)> = (0..)
        .zip(params)
        .map(
            |(index, &(client, acquires, long, moment, end, bug_choice))| {
                let called = index * 1000;
                let length = u32::from(long % 5) * 1000 + 500 + index;
                let op = Op {
                    acquires,
                    client: client % 3,
                    token: None,
                    called,
                    returned: (end % 6 > 0).then_some(called + length),
                };
                (
                    called + 1 + length * u32::from(moment) / 257,
                    op,
                    bug_choice,
                )
            },
        )
        .collect();
    requests.sort_by_key(|&(moment, ..)| moment);
    let mut state = (None, 0, None);
    let mut tokens = 0;
    let mut ops = Vec::new();
    for (_, mut op, bug_choice) in requests {
        let is_buggy = bug_choice % 8 == 0;
        if lock == Lock::Fenced && op.acquires && op.returned.is_some() {
            tokens += i64::from(bug_choice % 16 != 1);
            op.token = Some(tokens);
        }
        match apply(lock, state, &op) {
            Some(next) => state = next,
            None if is_buggy => {}
            None => continue,
        }
        ops.push(op);
    }
    ops.sort_by_key(|op| op.called);
    ops
}

proptest! {
    #![proptest_config(test_settings::seeded(4_000))]

    #[test]
    fn lock_checker_agrees_with_brute_force(
        lock in prop::sample::select(vec![Lock::Plain, Lock::Owned, Lock::Reentrant, Lock::Fenced]),
        params in prop::collection::vec(any::<OpParams>(), 1..12),
    ) {
        let ops = simulate_service(lock, &params);
        let text = edn(&ops);
        if ops.is_empty() {
            return Ok(());
        }
        let history = import(text.as_bytes(), ModelKind::Mutex(lock), 1 << 20).expect("well-formed");
        let budget = Budget { bytes: 64 << 20, give_up: &|| false };
        let wanted = match brute_force(lock, &ops, 0, (None, 0, None)) {
            true => Verdict::Linearizable,
            false => Verdict::NotLinearizable,
        };
        let result = judge(&history, &budget);
        prop_assert_eq!(result.verdict, wanted, "{}", text);
        if let Some(violation) = result.violations.first() {
            prop_assert!(violation.reason.is_some(), "{}", text);
        }
    }
}

/// Checks a sequential history. Each step is a client with a token to acquire, or without one to release.
fn check_fenced(lock: Lock, steps: &[(u8, Option<i128>)]) -> crate::linearizability::Judgement {
    let lines = steps.iter().map(|(client, token)| {
        let function = if token.is_some() { "acquire" } else { "release" };
        let token = token.map_or("nil".to_owned(), |token| token.to_string());
        format!(
            "{{:process {client} :type :invoke :f :{function}}} {{:process {client} :type :ok :f :{function} :value {token}}}\n"
        )
    });
    let text: String = lines.collect();
    let history =
        import_fenced(text.as_bytes(), ModelKind::Mutex(lock), 1 << 20).expect("a history");
    let budget = Budget {
        bytes: 1 << 20,
        give_up: &|| false,
    };
    judge(&history, &budget)
}

#[test]
fn a_reentrant_fenced_lock_repeats_a_token_only_to_its_holder() {
    for base in [0, 1 << 100] {
        for (again, next, is_valid) in [
            (4, 5, true),
            (5, 6, true),
            (3, 5, false),
            (4, 4, false),
            (4, 2, false),
        ] {
            let token = |token: i128| Some(base + token);
            let steps = [
                (0, token(4)),
                (0, token(again)),
                (0, None),
                (0, None),
                (1, token(next)),
            ];
            let result = check_fenced(Lock::Reentrant, &steps);
            assert_eq!(
                result.verdict == Verdict::Linearizable,
                is_valid,
                "{steps:?}"
            );
            assert_eq!(result.model, "reentrant-fenced-mutex");
            if let Some(violation) = result.violations.first() {
                let low = base + if again < 4 { again } else { next };
                let reason = violation.reason.as_deref().unwrap_or_default();
                assert!(
                    reason.starts_with(&format!("Its token {low} is not higher")),
                    "{reason}"
                );
            }
        }
    }
    let still_held = [(0, Some(4)), (0, Some(4)), (0, None), (1, Some(5))];
    assert_eq!(
        check_fenced(Lock::Reentrant, &still_held).verdict,
        Verdict::NotLinearizable
    );
}
