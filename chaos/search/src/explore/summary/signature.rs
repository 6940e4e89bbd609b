//! The signature of a finding in `exploration.json`, which is the text of a [`FailureSignature`].
//!
//! Earlier releases stored `isolation` for every anomaly, and described some exits by another line of their output.

use crate::explore::summary::Finding;
use paxosctl_engine::saved::result::FailureSignature;
use paxosctl_engine::saved::result::upgrade::violation_kind;

/// Whether two findings, which different releases may have written, have the same signature.
pub(crate) fn have_same_signature(one: &Finding, other: &Finding) -> bool {
    one.signature == other.signature
        || signature_of_example(one) == other.signature
        || signature_of_example(other) == one.signature
}

fn signature_of_example(finding: &Finding) -> String {
    let kind = violation_kind(&finding.check, &finding.example);
    FailureSignature::new(&finding.check, &kind).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explore::summary::Origin;

    fn finding(check: &str, signature: &str, example: &str) -> Finding {
        let mut finding = Finding::new(check, signature.to_owned(), Origin::Search);
        finding.example = example.to_owned();
        finding
    }

    #[test]
    fn a_finding_of_an_earlier_release_joins_the_one_that_its_example_shows() {
        let old = finding("isolation", "isolation", "G1c, a cycle:\nT1");
        let same = finding("isolation", "isolation: G1c", "G1c, a cycle:\nT2");
        let other = finding("isolation", "isolation: G0", "G0, a write cycle:\nT1");
        assert!(have_same_signature(&old, &same) && have_same_signature(&same, &old));
        assert!(!have_same_signature(&old, &other) && !have_same_signature(&same, &other));

        let exit = "s1 exited unexpectedly: signal 11\n  applied entry 7";
        let old = finding("nodes-alive", "nodes-alive: applied entry", exit);
        let same = finding("nodes-alive", "nodes-alive: signal 11", exit);
        assert!(have_same_signature(&old, &same));
    }
}
