//! The `counter` workload: `add` amounts to one number, and `read` their sum.

use rand::RngExt;
use serde_json::{Value as Json, json};

use super::{
    Argument, DecidingChecks, ExpectedResponse, Model, OpGenerator, OpKind, ProbeWrite, Readback,
    SearchProfile, SmokeTest, WorkloadSpec,
};
use crate::check::spec::CheckId;

pub(super) static COUNTER: WorkloadSpec = WorkloadSpec {
    has_single_key: true,
    argument: Argument {
        draw: draw_amount,
        is_valid: Json::is_i64,
        expected: "an integer",
    },
    probe: Some(ProbeWrite::Increment),
    smoke_test,
    search: SearchProfile {
        weight: 2,
        plain_write: Some(OpKind::Add),
    },
    ..WorkloadSpec::new(
        Model::Counter,
        &[(OpKind::Read, 1), (OpKind::Add, 1)],
        Readback::Sum,
        DecidingChecks::ByClaim {
            linearizable: &[CheckId::Stale, CheckId::Lost],
            weaker: &[CheckId::Lost],
        },
    )
};

fn draw_amount(generator: &mut OpGenerator) -> Json {
    let amounts = generator.counter_deltas.clone();
    generator.rng.random_range(amounts).into()
}

fn smoke_test() -> SmokeTest {
    SmokeTest::of_two_writes(OpKind::Add, ExpectedResponse::Value(json!(3)))
}
