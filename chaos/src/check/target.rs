//! Chooses which of a run's violated checks a minimization preserves.

use crate::plan::Plan;
use crate::saved::result::RunResult;

/// The first violation that the plan does not accept, or else the first that it requires, or else the first.
pub fn target_check<'a>(result: &'a RunResult, plan: &Plan) -> Option<&'a str> {
    let is_required = |name: &str| plan.expect.violated.iter().any(|entry| entry == name);
    (result.violated()).min_by_key(|name| (plan.expect.accepts(name), !is_required(name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::external::tests::synthetic_run;
    use crate::system::Claim;
    use crate::workload::Model;

    #[test]
    fn a_tolerated_violation_comes_last() {
        let script = "ann 1..2 append 1\nann 3..4 append 2\nfinal 10\nbob 11..12 read [2,2]";
        let mut run = synthetic_run(Model::Log, Claim::Durable, script);
        for (violated, target) in [
            (&[][..], "lost"),
            (&["lost"], "doubled"),
            (&["doubled", "doubled or lost"], "doubled"),
        ] {
            run.plan.expect.violated = violated.iter().map(|it| it.to_string()).collect();
            assert_eq!(target_check(&run.check(), &run.plan), Some(target));
        }
    }
}
