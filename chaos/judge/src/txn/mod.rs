//! Isolation-level checker for transaction histories, in the style of Elle.
//!
//! The dependencies between transactions are inferred as Kingsbury and Alvaro do ("Elle: Inferring Isolation Anomalies
//! from Experimental Observations", VLDB 2020), and the anomalies are those of Adya ("Weak Consistency", 1999) and his
//! successors. [`read`] imports a history and [`judge`] checks it, both in nearly linear time.
//!
//! Strongly connected components show whether there is a cycle; only then is the shortest searched for. A brute-force
//! reference implementation in the tests, which tries every order, agrees on lists.

mod anomaly;
mod check;
mod cycles;
mod dependencies;
mod explain;
mod graph;
mod history;
mod interner;
mod level;
mod non_cycle;
mod parse;
mod scc;
mod shortest_cycle;
#[cfg(test)]
mod tests;
mod validate_response;
mod version_order;
mod visibility;

pub use anomaly::Anomaly;
pub use check::{AnomalyReport, Expected, Judgement, Verdict, judge};
pub use explain::{DependencyEdge, Example, TxnSummary};
pub use history::{History, MismatchedResponses, Model};
pub use level::Level;
pub use parse::read;
pub(crate) use scc::{Digraph, components};
pub use validate_response::{MISMATCH_PREFIX, answer};
pub use version_order::Assumed;
