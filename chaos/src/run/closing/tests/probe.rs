//! The probe's stream of writes.

use super::script::*;
use crate::under_test::ClosingStage::Probe;
use crate::workload::OpKind;

#[test]
fn the_stream_visits_each_server_until_a_write_succeeds_after_the_heal() {
    let mut script = Script::started("register", PINNED, "probe: true");
    assert_trace(
        script.wait(400, &healthy),
        "0.1 probe/0 write probe
         0.2 probe/1 write probe
         0.3 probe/2 write probe
         0.4 probe/0 write probe; over",
    );
    assert_trace(script.stage(Probe, &healthy), "0.1 stop probe; over");
}

#[test]
fn writes_that_hang_do_not_pile_up_and_the_stream_gives_up() {
    let mut script = Script::started("register", PINNED, "probe: true");
    assert_trace(
        script.stage(Probe, &|_| Response::Silence),
        "0.1 probe/0 write probe
         0.6 probe/1 write probe
         1.1 probe/2 write probe
         1.6 probe/0 write probe
         2.0 stop probe; over",
    );
}

#[test]
fn a_system_that_refuses_the_first_write_gets_no_stream() {
    let mut script = Script::new("queue", ROAMING, "probe: true");
    assert_trace(
        script.start(&|_| Response::Error),
        "0.0 start probe RollCall
         0.1 probe/0 enqueue
         1.1 probe/0 enqueue
         2.1 probe/0 enqueue; stop probe; backdate 3 null; over",
    );
    assert_trace(script.wait(400, &healthy), "0.4 over");
}

#[test]
fn a_client_that_ignores_keys_gets_no_stream_and_the_history_has_its_write() {
    let mut script = Script::new("register", ROAMING, "probe: true");
    let register = std::cell::RefCell::new(serde_json::Value::Null);
    let respond = |sent: &Sent| {
        if sent.operation.function == OpKind::Write {
            register.replace(sent.operation.value.clone().expect("a value"));
        }
        Response::Ok(register.borrow().clone())
    };
    assert_trace(
        script.start(&respond),
        "0.0 start probe RollCall
         0.1 probe/0 write rollcall
         0.2 probe/0 read k0
         0.3 stop probe; backdate 1 k0; over",
    );
}
