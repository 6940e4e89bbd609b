//! Detects that the servers refuse the clients' login.

use paxosctl_engine::system::{ClientAccess, Description, ProtocolSpec, ReadinessProbe};
use paxosctl_engine::under_test::Observation;
use paxosctl_engine::workload::Outcome;

use crate::backend::external::node_map::LOGIN_HELP;
use crate::clients::command::CANNOT_START;
use crate::clients::login::is_refusal;

/// Ends a run in which a server refuses a built-in client, or its command cannot start: operations that never reach the data prove nothing.
///
/// Once the login is known to be right, a refusal after a fault is an effect of that fault, such as damaged accounts or
/// a clock outside a certificate's validity. That is for the checks to report.
#[derive(Debug, Default)]
pub(super) struct RefusalWatch {
    is_built_in: bool,
    /// Whether the system needs no login, or has accepted it.
    is_login_valid: bool,
    has_fault: bool,
    pub refusal: Option<String>,
}

impl RefusalWatch {
    pub fn new(description: &Description) -> RefusalWatch {
        let protocol = ProtocolSpec::from_command(&description.client);
        // A run starts only after its readiness probes have passed.
        let logs_in = |probe: &ReadinessProbe| matches!(probe, ReadinessProbe::Run(command) if ProtocolSpec::from_command(command) == protocol);
        RefusalWatch {
            is_built_in: protocol.is_some(),
            is_login_valid: description.client_access == ClientAccess::default()
                || description.server_spec("s1").ready.iter().any(logs_in),
            ..RefusalWatch::default()
        }
    }

    pub fn note_fault(&mut self) {
        self.has_fault = true;
    }

    /// Looks for a refusal among a client's responses.
    pub fn inspect(&mut self, client: &str, observations: &[Observation]) {
        for observation in observations {
            let Observation::Return(response) = observation else {
                continue;
            };
            self.is_login_valid |= response.outcome == Outcome::Ok;
            let Some(error) = &response.error else {
                continue;
            };
            if self.is_built_in && error.starts_with(CANNOT_START) {
                let help =
                    "the test is at fault, not the system: correct the command under `clients`";
                (self.refusal)
                    .get_or_insert(format!("the client {client} {error}\n  = help: {help}"));
            }
            let is_excused = self.has_fault && self.is_login_valid;
            let is_refused = self.is_built_in && !is_excused && is_refusal(error);
            if is_refused && self.refusal.is_none() {
                self.refusal = Some(format!(
                    "the client {client} was denied access: {error}{LOGIN_HELP}"
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_engine::plan::parse_description;
    use serde_json::json;

    use super::*;

    /// Whether these events end a run whose description has a password and this readiness probe.
    fn ends_run(ready: &str, events: &str) -> bool {
        let text = format!(
            "version: 1\nname: kv\nservers: {{start: kv, ready: {ready}}}\n\
             clients: {{speaks: redis, password: secret}}\nworkloads: [set]\nclaims: durable"
        );
        let description = parse_description("kv.yaml".as_ref(), &text).expect("it is valid");
        let mut watch = RefusalWatch::new(&description);
        for event in events.split(' ') {
            let (outcome, error) = match event {
                "fault" => {
                    watch.note_fault();
                    continue;
                }
                "ok" => (Outcome::Ok, None),
                _ => (Outcome::Fail, Some("TLS refused: BadCertificate")),
            };
            let response = json!({"at_us": 0, "id": 1, "outcome": outcome, "error": error});
            let response = serde_json::from_value(response).expect("a response");
            watch.inspect("load1", &[Observation::Return(response)]);
        }
        watch.refusal.is_some()
    }

    #[test]
    fn a_refusal_is_excused_only_by_a_fault_and_a_login_that_worked() {
        let (tcp, login) = ("{tcp: 6379}", "{speaks: redis}");
        assert!(!ends_run(tcp, "ok fault refused"));
        assert!(!ends_run(tcp, "fault ok refused"));
        assert!(!ends_run(login, "fault refused"));
        assert!(ends_run(tcp, "fault refused"));
        assert!(ends_run(tcp, "ok refused"));
        assert!(ends_run(login, "refused"));
    }
}
