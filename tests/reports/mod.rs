//! Reports on runs, series and imported histories.

mod formats;
mod history_reports;
mod report_html;
mod series;
