//! Tests of the dependency order, and of the roles that need not listen.

use std::path::Path;

use super::{DependencyOrder, Description, StartCondition};
use crate::plan::{emit, parse, parse_description};

/// s1 and s2 are the application, s3 to s5 its database, and s6 a worker.
const SHOP: &str = "
roles:
  app: {count: 2, start: app, after: {pool: started}}
  db: {count: 3, start: db}
  worker: {count: 1, start: worker, after: {db: started}, clients: false}
only: {s4: {after: s3}, s5: {after: s3}}
beside: {pool: {start: pool, after: db}}";

fn description(keys: &str) -> Description {
    let text = format!("version: 1\n{keys}");
    parse_description(Path::new("/shop.yaml"), &text).unwrap_or_else(|errors| panic!("{errors}"))
}

fn order(keys: &str) -> DependencyOrder {
    let description = description(keys);
    DependencyOrder::new(&description, description.default_size())
}

fn names(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

#[test]
fn a_restart_waits_for_indirect_dependencies_of_the_same_fault_but_not_for_peers() {
    use StartCondition::{Ready, Started};
    let order = order(SHOP);
    let awaited = |node, others| Vec::from_iter(order.restart_after(node, &names(others)));
    assert_eq!(awaited("s1", "s1 s2 s4/main s6"), [("s4", Ready)]);
    assert_eq!(awaited("s1", "s1 pool"), [("pool", Started)]);
    assert_eq!(awaited("s6", "s3 s6"), [("s3", Ready)]);
    assert_eq!(awaited("s6", "s5 s6"), [("s5", Started)]);
    assert_eq!(awaited("s4", "s1 s3 s4"), []);
    let stopped = names("s1 s3 s4 pool");
    assert_eq!(order.stop_after("s3", &stopped), ["s1", "pool"]);
    assert!(order.stop_after("s1", &stopped).is_empty());
}

#[test]
fn compose_services_are_peers_only_if_their_names_have_one_stem() {
    let order = order(
        "servers: {count: 5, image: kv}
only:
  s1: {service: kv1, start: kv --first}
  s2: {service: kv-b, image: newer, after: s1}
  s3: {service: spare, start: kv --first, after: s1}
  s4: {service: web, image: web, after: s1}
  s5: {service: worker, start: work, after: s1}",
    );
    let all = names("s1 s2 s3 s4 s5");
    let waiting = (all.iter()).filter(|node| !order.restart_after(node, &all).is_empty());
    assert_eq!(Vec::from_iter(waiting), ["s3", "s4", "s5"]);
}

#[test]
fn the_final_stop_takes_dependants_first_and_else_the_last_written() {
    let steps = |keys, running| {
        let steps = order(keys).final_stop(&names(running)).into_iter();
        Vec::from_iter(steps.map(|step| step.join(" ")))
    };
    let all = "s1 s2 s3 s4 s5 s6";
    assert_eq!(steps(SHOP, all), ["s6", "s2", "s1", "s5", "s4", "s3"]);
    let peers = "servers: {count: 6, start: kv, ready: {tcp: 1}}";
    assert_eq!(steps(peers, "s1 s2 s3 s5"), ["s5", "s3 s2 s1"]);
}

#[test]
fn a_server_may_need_its_peers_and_whatever_does_not_depend_on_it() {
    let order = order(SHOP);
    assert!(order.may_need("s3", "s4") && order.may_need("s1", "s6"));
    assert!(!order.may_need("s3", "s1") && !order.may_need("s3", "s3"));
}

#[test]
fn a_setup_precedes_the_dependants_of_what_it_waits_for() {
    let setups = "setup: {schema: {run: a, after: db}, seed: {run: b, after: [db, pool]}, last: c}";
    let order = order(&format!("{SHOP}\n{setups}"));
    let setups = order.setups().iter();
    let before = Vec::from_iter(setups.map(|setup| Vec::from_iter(setup.before.clone())));
    assert_eq!(before, [names("pool s1 s2 s6"), names("s1 s2 s6")]);
}

#[test]
fn two_setups_never_wait_for_each_other() {
    let order = order(
        "roles:
  a: {count: 1, start: a}
  b: {count: 1, start: b}
  c: {count: 1, start: c, after: a}
  d: {count: 1, start: d, after: b}
setup: {first: {run: x, after: [a, d]}, second: {run: y, after: [b, c]}}",
    );
    assert!(order.setups()[0].before.contains("s3"));
    assert!(order.setups()[1].before.is_empty());
}

#[test]
fn the_setup_of_a_part_follows_all_its_roles_and_survives_emitting() {
    let read = |text: &str| {
        parse(Path::new("/plan.yaml"), text).unwrap_or_else(|errors| panic!("{errors}"))
    };
    let roles = "db: {use: patroni, setup: migrate}, app: {count: 1, start: app}";
    let plan = read(&format!(
        "version: 1\nsystem: {{roles: {{{roles}}}, load: load}}"
    ));
    let commands = &plan.system.description().expect("a system").commands;
    let mut after = commands.named[0].settings.after.clone();
    after.sort();
    assert_eq!(after, ["db", "db-etcd"]);
    assert_eq!(read(&emit::yaml(&plan)).system, plan.system);
}

#[test]
fn only_a_role_without_a_probe_or_a_caller_need_not_listen() {
    let may_not_listen = |keys: &str| description(&format!("{SHOP}\n{keys}")).may_not_listen("s6");
    assert!(may_not_listen("load: 'call {servers:80} {db.ip}'"));
    for keys in [
        "load: 'call {worker:80}'",
        "checks: {run: check, env: {URL: 'http://s6/'}}",
        "servers: {env: {ALL: '{all}'}}\nlists: {all: {each: '{ip}'}}",
        "servers: {ready: {tcp: any}}",
        "servers: {names: [api]}",
        "servers: {publish: ['80']}",
    ] {
        assert!(!may_not_listen(keys), "{keys}");
    }
    let served = description(&format!("{SHOP}\nclients: {{run: 'client {{server:80}}'}}"));
    assert!(!served.may_not_listen("s2"));
}
