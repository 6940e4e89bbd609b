//! Turns the chat's messages into evidence of outages. A client resends a message until it is acknowledged, so each wait is exact.

use paxosctl_judge::workloads::NO_SERVER;

use super::context::{ChatContext, open_request};
use crate::check::outages::{Evidence, Limit, Sampling, Scope, Wait, join};
use crate::check::{Gap, OpenRequest};
use crate::saved::history::Phase;

pub(super) fn evidence(context: &ChatContext, limit: Limit) -> Evidence {
    let history = context.history;
    let scope = |subject: &str, sampling, requests: &[OpenRequest]| {
        let acks = requests.iter().filter(|it| it.acked);
        let mut acks = Vec::from_iter(acks.map(|it| (it.to_us, it.from_us, NO_SERVER)));
        acks.sort_unstable();
        let slow = requests
            .iter()
            .filter(|it| !it.acked || it.to_us > it.from_us + limit.resolution_us);
        let parts = slow.flat_map(|it| context.gaps.required_parts(it));
        let mut waits = Vec::from_iter(parts.map(|part| Wait {
            called_us: part.from_us,
            ended_us: part.to_us,
            server: NO_SERVER,
            // A message is never dropped.
            is_served: true,
            may_be_due: true,
            proves_until_us: Some(part.to_us),
        }));
        waits.sort_by_key(|it| it.called_us);
        let period = Gap {
            from_us: requests.iter().map(|it| it.from_us).min().unwrap_or(0),
            to_us: requests.iter().map(|it| it.to_us).max().unwrap_or(0),
        };
        Scope {
            subject: subject.to_owned(),
            sampling,
            period,
            acks,
            waits,
            is_definite: false,
        }
    };
    let own = Vec::from_iter(context.requests());
    let probes = history.messages.iter().filter(|it| context.is_probe(it));
    let probes = Vec::from_iter(probes.map(|it| open_request(history, it)));
    let mut observers = Vec::from_iter(
        (if probes.is_empty() { &own } else { &probes })
            .iter()
            .map(|it| it.requester),
    );
    observers.sort_unstable();
    observers.dedup();
    let always = |requester| OpenRequest {
        from_us: 0,
        to_us: u64::MAX,
        acked: false,
        requester,
    };
    let windows = observers
        .into_iter()
        .flat_map(|it| context.gaps.required_parts(&always(it)));
    let mut windows = Vec::from_iter(windows.map(|it| (it.from_us, it.to_us)));
    windows.sort_unstable();
    let scopes = match probes.is_empty() {
        true => vec![scope("nothing was acknowledged", Sampling::Partial, &own)],
        false => {
            let mut system = scope(
                "nothing was acknowledged",
                Sampling::Continuous,
                &[&own[..], &probes].concat(),
            );
            system.period.to_us = history.phase(Phase::Drain).unwrap_or(history.end_us);
            vec![
                system,
                scope(
                    "the plan's clients were not served",
                    Sampling::Partial,
                    &own,
                ),
            ]
        }
    };
    Evidence {
        windows: join(windows, 0),
        scopes,
    }
}
