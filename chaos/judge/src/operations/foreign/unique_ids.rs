//! No id is generated twice for a key (Jepsen's `unique-ids` checker).

use paxosctl_text::count;

use crate::numbers::ByNumber;
use crate::operations::checked::Checked;
use crate::operations::context::Context;
use crate::operations::findings::Findings;
use crate::values::Datum;

/// How many of the operations that were answered the same id are shown.
const SHOWN: usize = 8;

pub(super) fn check(context: &Context) -> Checked {
    let mut findings = Findings::new("unique");
    let mut answered = 0;
    for places in context.by_key() {
        answered += one(context, &places, &mut findings);
    }
    if answered == 0 {
        findings.undecided("no id was generated".to_owned());
    }
    let findings = findings.finish(count(answered, "id"));
    Checked::or_undecided(
        findings,
        answered.saturating_sub(1),
        "only one id was generated",
    )
}

/// The ids of one key. Returns how many there are.
fn one(context: &Context, places: &[u32], findings: &mut Findings) -> u64 {
    let mut first: ByNumber<Datum, u32> = ByNumber::default();
    // In the order in which each was first answered again.
    let mut doubled: Vec<(Datum, Vec<u32>)> = Vec::new();
    let mut place_of: ByNumber<Datum, usize> = ByNumber::default();
    let mut answered = 0;
    for &place in places {
        let operation = context.operation(place);
        if !operation.is_ok() {
            continue;
        }
        answered += 1;
        let before = *first.entry(operation.value).or_insert(place);
        if before != place {
            let doubled_place = *place_of.entry(operation.value).or_insert_with(|| {
                doubled.push((operation.value, vec![before]));
                doubled.len() - 1
            });
            doubled[doubled_place].1.push(place);
        }
    }
    for (id, operations) in &doubled {
        findings.violate(|| {
            let told = |&place: &u32| context.told_at(place);
            let shown = &operations[..operations.len().min(SHOWN)];
            let told: Vec<String> = shown.iter().map(told).collect();
            let id = context.shown(*id);
            let times = operations.len();
            let message = format!("{id} was generated {times} times: {}", told.join("; "));
            context.violation(message, shown)
        });
    }
    answered
}
