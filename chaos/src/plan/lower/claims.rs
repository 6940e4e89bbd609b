//! Lowers a plan's `claims`, the consistency promised to clients, and the anomalies that it expects nevertheless.

use paxosctl_judge::txn::{Anomaly, Level};

use super::system_choice::SystemChoice;
use crate::plan::description::{Implied, read_claim, suggest_level};
use crate::plan::raw::{RawEntry, RawPlan};
use crate::plan::reader::Reader;
use crate::system::{Claim, System};
use crate::workload::{ModelExt, SessionState};

/// Returns the plan's own claim, and sets the description's claim for the plan's workload.
pub(super) fn plan_claim(
    reader: &mut Reader,
    raw: &RawPlan,
    choice: &mut SystemChoice,
    implied: &Implied,
) -> Option<Claim> {
    if !choice.is_workload_known {
        return None;
    }
    let workload = choice.workload;
    if let Some(span) = implied.isolation_span
        && !workload.spec().uses_isolation()
    {
        let message = format!(
            "`isolation` has no effect on the {} workload",
            workload.as_str()
        );
        let help = "isolation levels apply only to transactions: workload: list-append";
        reader.error(span, message, help);
    }
    if let Some(span) = implied.ttl_span
        && workload.spec().session != SessionState::Lock
    {
        let message = format!("`ttl` has no effect on the {} workload", workload.as_str());
        reader.error(span, message, "only locks have a TTL: workload: mutex");
    }
    let declared = implied.workload_claims.as_ref();
    let declared = declared.map(|claims| claims.get(&workload).copied());

    let explicit = raw
        .claims
        .and_then(|claims| read_claim(reader, claims, &[workload], choice.is_maelstrom()));
    let Some(System::Described(description)) = &mut choice.system else {
        return explicit;
    };
    match (explicit.or(declared.flatten()), raw.workload.or(raw.system)) {
        (Some(claim), _) => description.claims = claim,
        (None, _) if workload.has_fixed_claim() => {}
        // The description has claims per workload, but none for this workload.
        (None, Some(entry)) if declared == Some(None) && raw.claims.is_none() => {
            let workload_name = workload.as_str();
            let message = format!(
                "{} makes no claim for the {workload_name} workload",
                description.name
            );
            let example = if workload.has_transactions() {
                "read-committed"
            } else {
                Claim::Durable.for_workload(workload).as_str()
            };
            let help = format!(
                "set the model to check in the plan (claims: {example}) or in the system \
                 description (claims: {{{workload_name}: {example}}})"
            );
            reader.error(entry.value.span, message, help);
        }
        (None, _) => {}
    }
    explicit
}

/// Parses a list of isolation level names.
pub(super) fn read_levels(reader: &mut Reader, entry: Option<RawEntry>) -> Vec<String> {
    let mut levels = Vec::new();
    for node in reader.texts(entry) {
        let name = node.text().unwrap_or_default().trim();
        if Level::named(name).is_some() {
            levels.push(name.to_owned());
            continue;
        }
        let message = format!("unknown isolation level `{name}`");
        reader.error(node.span, message, suggest_level(name));
    }
    levels
}

/// Parses the names of the expected anomalies.
pub(super) fn read_anomalies(
    reader: &mut Reader,
    entry: RawEntry,
    choice: &SystemChoice,
) -> Vec<String> {
    if !choice.supports("expect.anomalies") || !choice.is_workload_known {
        // The error is already reported.
        return Vec::new();
    }
    if !choice.workload.has_transactions() {
        let help = "anomalies apply only to transactions: workload: list-append";
        let message = format!(
            "the {} workload has no `anomalies`",
            choice.workload.as_str()
        );
        reader.error(entry.key.span, message, help);
        return Vec::new();
    }
    let names: Vec<String> = Anomaly::all().map(Anomaly::name).collect();
    let known: Vec<&str> = names.iter().map(String::as_str).collect();
    let help = format!("expected one of {}", names.join(", "));
    let normalize = |name: &str| name.trim().to_owned();
    reader.known_names(entry, normalize, &known, "unknown anomaly", &help)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use paxosctl_judge::txn::Level;

    use crate::plan::emit;
    use crate::plan::{Plan, PlanErrors, parse};
    use crate::system::Claim;

    fn plan(lines: &str) -> Result<Plan, PlanErrors> {
        let text = format!("version: 1\nsystem: postgres\ncluster: {{servers: 1}}\n{lines}\n");
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn transactions_claim_an_isolation_level_and_show_anomalies() {
        let lines = "workload: list-append\nclaims: serializable\nexpect: {anomalies: [G2-item]}\n\
                     traffic: [{at: 1s, as: ann, txn: [[r, x, null], [append, y, 4]]}]";
        let found = plan(lines).unwrap_or_else(|errors| panic!("{errors}"));
        let level = Level::named("serializable").expect("a level");
        assert_eq!(found.claims, Some(Claim::Isolation(level)));
        assert_eq!(found.expect.anomalies, ["G2-item"]);
        assert_eq!(found.expect.violated, ["isolation"]);
        let saved = serde_json::to_string(&found).expect("it is saved");
        assert_eq!(
            serde_json::from_str::<Plan>(&saved).expect("it is read"),
            found
        );
        let written = emit::yaml(&found);
        let again =
            parse(Path::new("x.yaml"), &written).unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!((again.claims, &again.expect), (found.claims, &found.expect));
        assert_eq!(again.traffic[0].what, found.traffic[0].what);
    }

    /// Parses a plan for a store whose description has these lines.
    fn parse_external(lines: &str, workload: &str) -> Result<Plan, PlanErrors> {
        let text = format!(
            "version: 1\ncluster: {{servers: 3}}\nsystem:\n  name: kv\n  servers: {{start: ./kv, ready: {{tcp: 7000}}}}\n  \
             clients: {{run: ./client}}\n  {lines}\n{workload}\n"
        );
        parse(Path::new("x.yaml"), &text)
    }

    #[test]
    fn each_workload_has_the_claim_that_is_meant_for_it() {
        let level = |name| Claim::Isolation(Level::named(name).expect("a level"));
        let each = "claims: {register: durable, list-append: repeatable-read}";
        for (lines, workload, wanted) in [
            (each, "workload: register", Claim::Durable),
            (each, "workload: list-append", level("repeatable-read")),
            (
                each,
                "workload: set\nclaims: linearizable",
                Claim::Linearizable,
            ),
            // A single claim applies to all workloads that it fits; the others get their weakest claim.
            ("claims: durable", "workload: queue", Claim::Durable),
            (
                "claims: durable",
                "workload: list-append",
                level("read-uncommitted"),
            ),
            (
                "claims: snapshot-isolation",
                "workload: register",
                Claim::Durable,
            ),
            ("about: a store", "workload: register", Claim::Linearizable),
            (
                "about: a store",
                "workload: list-append",
                Claim::Linearizable,
            ),
        ] {
            let plan = parse_external(lines, workload).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(Claim::for_plan(&plan), wanted, "{lines} {workload}");
            let written = emit::yaml(&plan);
            let again = parse(Path::new("x.yaml"), &written);
            let again = again.unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(Claim::for_plan(&again), wanted, "{written}");
        }
        for (system, workload, wanted) in [
            ("galera", "register", Claim::Durable),
            ("galera", "list-append", level("read-committed")),
            ("postgres", "rw-register", level("read-committed")),
            (
                "{use: postgres, isolation: serializable}",
                "list-append",
                level("serializable"),
            ),
            (
                "{use: postgres, isolation: repeatable-read}",
                "list-append",
                level("snapshot-isolation"),
            ),
            ("etcd", "set", Claim::Linearizable),
            ("redis", "register", Claim::Durable),
        ] {
            let text = format!(
                "version: 1\nsystem: {system}\nworkload: {workload}\ncluster: {{servers: 3}}\n"
            );
            let plan =
                parse(Path::new("x.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"));
            assert_eq!(Claim::for_plan(&plan), wanted, "{text}");
        }
    }

    #[test]
    fn a_workload_that_the_built_in_client_lacks_is_refused_at_its_line() {
        let parsed = |protocol: &str, workloads: &str, more: &str| {
            let text = format!(
                "version: 1\ncluster: {{servers: 1}}\nsystem:\n  name: kv\n  servers: {{start: ./kv, ready: {{tcp: 7000}}}}\n  \
                 clients: {{speaks: {protocol}}}\n  workloads: {workloads}\n{more}\n\
                 traffic: [{{at: 0s, for: 1s, load: {{clients: 1}}}}]\n"
            );
            let errors = parse(Path::new("x.yaml"), &text).err().into_iter();
            let errors = errors.flat_map(|errors| errors.errors);
            errors
                .map(|error| format!("{}: {}", error.line, error.message))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            parsed("lines", "[mutex]", ""),
            ["7: `speaks: lines` does not support the mutex workload"]
        );
        assert_eq!(
            parsed("nats", "[set, counter]", "workload: counter"),
            ["8: `speaks: nats` does not support the counter workload"]
        );
        assert_eq!(parsed("nats", "[set, counter]", ""), [""; 0]);
    }

    #[test]
    fn missing_or_misplaced_claim_is_reported() {
        let only = |lines, workload: &str| {
            let errors = parse_external(lines, workload).expect_err(workload).errors;
            let [error] = &errors[..] else {
                panic!("{errors:?}");
            };
            (error.line, error.message.clone())
        };
        assert_eq!(
            only("claims: {register: durable}", "workload: set"),
            (8, "kv makes no claim for the set workload".to_owned())
        );
        assert_eq!(
            only("claims: {register: serializable}", "workload: register"),
            (
                7,
                "`serializable` does not apply to the register workload".to_owned()
            )
        );
        assert_eq!(
            only(
                "workloads: [set]\n  claims: {set: durable, log: durable}",
                "seed: 1"
            ),
            (
                8,
                "a claim for the log workload, which is not in `workloads`".to_owned()
            )
        );
    }

    #[test]
    fn claims_and_anomalies_must_fit_the_workload() {
        for (lines, message, help) in [
            (
                "workload: set\nclaims: serializable",
                "`serializable` does not apply to the set workload",
                "write linearizable",
            ),
            (
                "workload: list-append\nclaims: durable",
                "`durable` does not apply to the list-append workload",
                "expected one of read-uncommitted, ",
            ),
            (
                "workload: rw-register\nclaims: serialisable",
                "unknown claim `serialisable`",
                "did you mean `serializable`?",
            ),
            (
                "workload: set\nexpect: {anomalies: [G1a]}",
                "the set workload has no `anomalies`",
                "workload: list-append",
            ),
            (
                "workload: list-append\nexpect: {anomalies: [G3]}",
                "unknown anomaly `G3`",
                "",
            ),
            (
                "workload: rw-register\ntraffic: [{at: 1s, as: ann, txn: [[append, x, 1]]}]",
                "invalid transaction for the rw-register workload",
                "[w, y, 4]",
            ),
        ] {
            let errors = plan(lines).expect_err(lines).errors;
            let [error] = errors.as_slice() else {
                panic!("{errors:?}");
            };
            assert_eq!(error.message, message);
            let hint = error.help.as_deref().unwrap_or_default();
            assert!(hint.contains(help), "{hint}");
        }
    }
}
