//! The report formats of a result. Those of a run are methods of [`RunResult`](crate::result::RunResult).
//!
//! Text from nodes and clients is never markup: every format escapes it where it is written.

mod annotations;
mod ascii_timeline;
mod code_coverage;
mod delayed_passes;
mod explanation;
mod exploration;
mod footer;
mod group_failures;
mod html;
mod imported;
mod junit;
mod key_events;
pub(crate) mod logs;
mod markdown;
mod nemesis;
mod notes;
mod phrases;
mod real_vs_sim;
mod render;
mod schema;
mod series;
mod stacks;
mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod timeline;

pub use crate::explore::summary::{
    CheckCoverage, Confirmation, Ending, Exploration, Finding, KindCoverage, KindStatus, Origin,
    RunCounts, TriggerCounts,
};
pub use annotations::{Annotation, workflow_commands};
pub use delayed_passes::DelayedPasses;
pub use footer::verdict_line;
pub use group_failures::{FailureGroups, describe_repeats, format_seeds};
pub(crate) use html::escaped;
pub use html::{DRAWING, HtmlCell, HtmlTables, STYLE, Section, html_index, html_of_tables};
pub use imported::transactions::TransactionsReport;

pub use imported::{HistoryReport, Render};

pub use phrases::explain_violation;
pub use real_vs_sim::{COMPARISON_HEADER, ModeComparison, compare_modes};

pub use schema::RESULT_SCHEMA;
pub use series::SeriesReport;
pub use terminal::{TerminalStyle, wrap_text};
pub use text::{escape_ci_commands, fit, sanitize, truncate};
pub use timeline::{Timeline, leader_changes};
