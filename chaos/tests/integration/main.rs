//! Integration tests of the engine. They form one binary, so that the engine is linked once.

mod audited;
mod broken_plans;
mod external_plans;
mod plan_checks;
mod plan_encodings;
mod plan_fuzz;
mod plan_round_trip;
mod shrink;
mod shrink_simulated;
mod simulation;
mod stored_plans;
mod suggestions;
mod support;
