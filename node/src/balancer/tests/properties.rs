//! Property test: for any input, responses match the current state and the balancer can recover.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const SERVERS: u16 = 3;

#[derive(Debug, Clone)]
enum BalancerInput {
    /// A report from server `id` on connection `conn`; `disk` is its incarnation.
    Report {
        conn: u64,
        id: u16,
        disk: u64,
        healthy: bool,
        draining: bool,
        opened: bool,
        clients: Vec<u64>,
    },
    Route {
        client: u64,
        avoid: Option<u16>,
    },
    Close {
        conn: u64,
    },
    Wait {
        milliseconds: u64,
    },
}

fn any_step() -> impl Strategy<Value = BalancerInput> {
    let report = (
        0..6u64,
        0..=SERVERS + 1,
        0..2u64,
        prop::bool::weighted(0.8),
        prop::bool::weighted(0.1),
        prop::bool::weighted(0.2),
        prop::collection::vec(0..8u64, 0..4),
    )
        .prop_map(|(conn, id, disk, healthy, draining, opened, clients)| {
            BalancerInput::Report {
                conn,
                id,
                disk,
                healthy,
                draining,
                opened,
                clients,
            }
        });
    prop_oneof![
        4 => report,
        2 => (0..8u64, prop::option::of(1..=SERVERS))
            .prop_map(|(client, avoid)| BalancerInput::Route { client, avoid }),
        1 => (0..6u64).prop_map(|conn| BalancerInput::Close { conn }),
        2 => (1..900u64).prop_map(|milliseconds| BalancerInput::Wait { milliseconds }),
    ]
}

/// The last report that was answered with Registered, for each server that no Lost followed.
type LiveReports = BTreeMap<ServerId, ServerReport>;

fn record_losses(live: &mut LiveReports, effects: &Effects) {
    for event in &effects.events {
        if let Event::Lost { server } = event {
            assert!(live.remove(server).is_some(), "{server} is lost twice");
        }
    }
}

/// Asserts that the response is consistent with the balancer's own events about its servers.
fn check_route(live: &LiveReports, open: bool, avoid: Option<u16>, effects: &Effects) {
    let up = live.len() as u16;
    let usable: Vec<ServerId> = (live.iter())
        .filter(|(_, report)| report.majority && !report.draining)
        .map(|(&server, _)| server)
        .collect();
    match &effects.answers[..] {
        [
            (
                _,
                BalancerResponse::GoTo {
                    server, address, ..
                },
            ),
        ] => {
            assert!(open);
            assert!(up > SERVERS / 2);
            assert!(usable.contains(server));
            assert_eq!(*address, live[server].address);
            assert!(avoid != Some(server.0) || usable.len() == 1);
        }
        [(_, BalancerResponse::NoMajority { up: reported, .. })] => {
            assert!(open);
            assert_eq!(*reported, up);
            assert!(up <= SERVERS / 2 || usable.is_empty());
        }
        [(_, BalancerResponse::NotReady { .. })] => assert!(!open),
        other => panic!("{other:?}"),
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn responses_match_the_state_and_the_balancer_recovers(
        steps in prop::collection::vec(any_step(), 0..80),
    ) {
        let mut balancer = balancer(SERVERS);
        let mut live = LiveReports::new();
        let mut now = Duration::ZERO;
        for step in steps {
            match step {
                BalancerInput::Report { conn, id, disk, healthy: majority, draining, opened, clients } => {
                    let report = ServerReport {
                        incarnation: disk,
                        majority,
                        draining,
                        opened,
                        ..healthy(id, &clients)
                    };
                    let effects = balancer.report(now, ConnId(conn), report.clone());
                    record_losses(&mut live, &effects);
                    if let [(_, BalancerResponse::Registered { opened })] = effects.answers[..] {
                        prop_assert!((1..=SERVERS).contains(&id));
                        prop_assert_eq!(opened, balancer.is_open());
                        let new = live.insert(s(id), report).is_none();
                        let logged = effects.events.contains(&Event::Registered { server: s(id) });
                        prop_assert!(logged || !new);
                    }
                }
                BalancerInput::Route { client, avoid } => {
                    let at_ms = now.as_millis() as u64;
                    let effects = route(&mut balancer, at_ms, 99, client, avoid);
                    record_losses(&mut live, &effects);
                    check_route(&live, balancer.is_open(), avoid, &effects);
                }
                BalancerInput::Close { conn } => {
                    record_losses(&mut live, &balancer.closed(now, ConnId(conn)));
                }
                BalancerInput::Wait { milliseconds } => {
                    now += ms(milliseconds);
                    record_losses(&mut live, &balancer.tick(now));
                }
            }
            prop_assert!(balancer.next_tick().is_none_or(|at| at > now));
            prop_assert_eq!(balancer.next_tick().is_some(), !live.is_empty());
        }

        // All earlier servers expire; then every server reconnects.
        now += ms(3000);
        for id in 1..=SERVERS {
            let conn = ConnId(100 + u64::from(id));
            let answers = balancer.report(now, conn, healthy(id, &[])).answers;
            let registered = matches!(answers[..], [(_, BalancerResponse::Registered { .. })]);
            prop_assert!(registered, "{:?}", answers);
        }
        let at_ms = now.as_millis() as u64;
        let mut counts = [0; SERVERS as usize];
        for client in 0..31 {
            counts[usize::from(routed_server(&mut balancer, at_ms, 1000 + client, None)) - 1] += 1;
        }
        prop_assert_eq!(counts, [11, 10, 10]);
    }
}
