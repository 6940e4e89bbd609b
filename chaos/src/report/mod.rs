//! The report formats of a result.
//!
//! Text from nodes and clients is never markup: every format escapes it where it is written.

mod annotations;
mod ascii_timeline;
mod exploration;
mod footer;
mod group_failures;
mod html;
mod imported;
mod junit;
mod markdown;
mod nemesis;
mod phrases;
mod real_vs_sim;
mod render;
mod schema;
mod series;
mod table;
mod terminal;
#[cfg(test)]
mod tests;
mod text;
pub(crate) mod timeline;

pub use annotations::{Annotation, annotations, workflow_commands};
pub use exploration::{
    CheckCoverage, Ending, Exploration, Finding, KindCoverage, KindStatus, Origin, RunCounts,
    TriggerCounts,
};
pub use footer::{footer, verdict_line};
pub use group_failures::{FailureGroups, describe_repeats, format_seeds};
pub(crate) use html::escaped;
pub use html::{DRAWING, HtmlCell, HtmlTables, STYLE, Section, html, html_index, html_of_tables};
pub use imported::transactions::TransactionsReport;
pub(crate) use imported::transactions::{anomaly_amount, explain_example};
pub use imported::{HistoryReport, Render};
pub use junit::{junit, junit_of};
pub use markdown::{markdown, markdown_of_all};
pub use phrases::{MALFORMED, RAISED, explain_violation};
pub use real_vs_sim::{COMPARISON_HEADER, ModeComparison, compare_modes};
pub use render::{details, json, json_of_all, tables};
pub use schema::RESULT_SCHEMA;
pub use series::SeriesReport;
pub use terminal::{TerminalStyle, wrap_text};
pub use text::{escape_ci_commands, fit, sanitize, truncate};
pub use timeline::Timeline;
