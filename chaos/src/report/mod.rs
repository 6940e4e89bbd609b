//! The report formats of a result. Those of a run are methods of [`RunResult`](crate::saved::result::RunResult).
//!
//! Text from nodes and clients is never markup: the writers in [`document`] escape it, as do JUnit and the page of a run.

mod annotations;
mod ascii_timeline;
mod calls;
mod code_coverage;
mod delayed_passes;
pub mod document;
mod explanation;
mod group_failures;
pub mod html;
mod imported;
pub mod junit;
pub mod key_events;
pub mod logs;
mod nemesis;
mod notes;
mod phrases;
mod real_vs_sim;
mod run;
mod run_list;
mod run_summary;
mod schema;
mod series;
pub mod stacks;
pub mod table;
#[cfg(test)]
mod tests;
pub mod text;
pub(crate) mod timeline;

pub use annotations::{Annotation, workflow_commands};
use delayed_passes::DelayedPasses;
pub use group_failures::{FailureGroups, describe_repeats, format_seeds};
pub(crate) use html::escaped;
pub use html::{DRAWING, HtmlCell, HtmlTables, ParentPage, STYLE, html_index};
pub use imported::transactions::TransactionsReport;
pub use run::{pretty_json, verdict_line};

pub use imported::{HistoryReport, Render};

pub use phrases::{explain_violation, response_time};
pub use real_vs_sim::{COMPARISON_HEADER, ModeComparison, compare_modes};

pub use document::terminal::{TerminalStyle, wrap_text};
pub use schema::RESULT_SCHEMA;
pub use series::{CheckDamage, FailedRun, PassCounts, Series, describe_passes};
pub use text::{escape_ci_commands, fit, sanitize, truncate};
pub use timeline::{OperationKey, Timeline, leader_changes};
