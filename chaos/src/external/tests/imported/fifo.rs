use proptest::prelude::*;

use super::{TimedOp, check_text, edn};
use crate::saved::result::Verdict;
use crate::system::Claim;
use crate::workload::{JepsenWorkload, Model, Workload};

/// A queue operation. `element` is `None` for a dequeue that found nothing or got no response.
#[derive(Debug, Clone)]
struct Op {
    enqueues: bool,
    element: Option<u32>,
    called: u32,
    /// `None` if indeterminate.
    returned: Option<u32>,
}

/// Tries every order, with every subset of the indeterminate operations. Unless `is_fifo`, any element may be dequeued.
fn brute_force(ops: &[Op], is_fifo: bool, linearized: u32, queue: &[u32]) -> bool {
    let open = |index: &usize| linearized & (1 << index) == 0;
    if (0..ops.len())
        .filter(open)
        .all(|index| ops[index].returned.is_none())
    {
        return true;
    }
    let returned = |index: usize| ops[index].returned.unwrap_or(u32::MAX);
    let first = (0..ops.len()).filter(open).map(returned).min();
    (0..ops.len()).filter(open).any(|index| {
        let op = &ops[index];
        if first < Some(op.called) {
            return false;
        }
        let next = |queue: &[u32]| brute_force(ops, is_fifo, linearized | 1 << index, queue);
        if op.enqueues {
            return next(&[queue, &[index as u32]].concat());
        }
        let matches_response = |taken: Option<usize>| {
            let taken = taken.and_then(|taken| ops[taken].element);
            op.returned.is_none() || taken == op.element
        };
        if queue.is_empty() {
            return matches_response(None) && next(queue);
        }
        let choices = if is_fifo { 1 } else { queue.len() };
        (0..choices).any(|choice| {
            let mut queue = queue.to_vec();
            let taken = queue.remove(choice);
            matches_response(Some(taken as usize)) && next(&queue)
        })
    })
}

/// Whether it enqueues, duration, linearization point, outcome, and the queue's misbehavior.
type OpParams = (bool, u8, u8, u8, u8);

fn simulate_queue(params: &[OpParams]) -> Vec<Op> {
    let mut requests: Vec<(u32, Op, u8)> = (0..)
        .zip(params)
        .map(|(index, &(enqueues, long, moment, end, bug_choice))| {
            let called = index * 1000;
            let length = u32::from(long % 6) * 1000 + 500 + index;
            let op = Op {
                enqueues,
                element: enqueues.then_some(index),
                called,
                returned: (end % 6 > 0).then_some(called + length),
            };
            (
                called + 1 + length * u32::from(moment) / 257,
                op,
                bug_choice,
            )
        })
        .collect();
    requests.sort_by_key(|&(moment, ..)| moment);
    let mut queue = Vec::new();
    for (_, op, bug_choice) in &mut requests {
        match (op.enqueues, *bug_choice % 12) {
            (true, 0) => {}
            (true, 1) => queue.insert(0, op.element.expect("it has one")),
            (true, _) => queue.extend(op.element),
            (false, 0) => {}
            (false, 1) => op.element = queue.pop(),
            (false, 2) => op.element = queue.first().copied(),
            (false, _) if !queue.is_empty() => op.element = Some(queue.remove(0)),
            (false, _) => {}
        }
    }
    requests.sort_by_key(|(_, op, _)| op.called);
    requests.into_iter().map(|(_, op, _)| op).collect()
}

fn to_edn(ops: &[Op]) -> String {
    let requests = ops.iter().map(|op| {
        let nil = "nil".to_owned();
        let element = op
            .element
            .map_or(nil.clone(), |element| element.to_string());
        let (function, value) = match op.enqueues {
            true => ("enqueue", element.clone()),
            false => ("dequeue", nil),
        };
        TimedOp {
            function,
            value,
            called: op.called,
            response: op.returned.map(|at| (at, element)),
        }
    });
    edn(requests)
}

proptest! {
    #![proptest_config(test_settings::seeded(1_000))]

    #[test]
    fn fifo_queue_agrees_with_brute_force(params in prop::collection::vec(any::<OpParams>(), 1..11)) {
        let ops = simulate_queue(&params);
        let text = to_edn(&ops);
        let is_dequeued = ops.iter().any(|op| !op.enqueues && op.returned.is_some());
        let is_checked = is_dequeued && ops.iter().any(|op| op.enqueues);
        let wanted = match brute_force(&ops, true, 0, &[]) {
            true if !is_checked => Verdict::Inconclusive,
            true => Verdict::Pass,
            false => Verdict::Violated,
        };
        prop_assert_eq!(check_text(&text, Workload::Foreign(JepsenWorkload::FifoQueue), Claim::Linearizable).verdict, wanted, "{}", text);
    }

    #[test]
    fn unordered_queue_agrees_with_brute_force(params in prop::collection::vec(any::<OpParams>(), 1..10)) {
        let ops = simulate_queue(&params);
        let text = to_edn(&ops);
        let found = check_text(&text, Workload::Planned(Model::Queue), Claim::Linearizable).verdict;
        prop_assert_eq!(found == Verdict::Violated, !brute_force(&ops, false, 0, &[]), "{}", text);
    }
}
