//! Tests of the state machine against a scripted cluster. Each compares all requests and their times.

mod clients;
mod final_reads;
mod probe;
mod roll_call;
mod script;
mod services;
