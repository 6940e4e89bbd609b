//! Checks that every page returned to a client matches that range of the log (P5). An empty page implies that the chat
//! ends before it, so no earlier read or page of that session may have shown more.

use super::context::ChatContext;
use super::findings::Findings;
use crate::chat::history::{PageRead, Session};
use crate::saved::result::ReasonCode::LogsMissing;
use crate::saved::result::{CheckId, CheckResult, Violation};
use paxosctl_node::event::page_digest;
use paxosctl_text::{count, truncate};

pub(crate) fn check(context: &ChatContext) -> CheckResult {
    let mut findings = Findings::new(context, CheckId::Pages);
    let history = context.history;
    let pages: u64 = history.sessions.iter().map(|s| s.pages.len() as u64).sum();
    if pages == 0 {
        return findings.skipped("no pages");
    }
    if !context.has_logs() {
        if context.requires_logs() {
            findings.undecided(LogsMissing, "no replica's log could be read".to_string());
        }
        return findings.finish_if_logs_read(context, 0, String::new());
    }
    let (mut messages, mut beyond) = (0, 0);
    for session in &history.sessions {
        for page in &session.pages {
            messages += page.count;
            beyond += u64::from(page.count > 0 && last_index(page) > history.chat().len() as u64);
            let problem = match page.count {
                0 => ends_early(session, page),
                _ => problem(context, page),
            };
            let Some(problem) = problem else {
                continue;
            };
            findings.violate(|| Violation {
                message: format!(
                    "{} received a page of {} from index {} on, {problem}",
                    truncate(&session.name, 40),
                    count(page.count, "message"),
                    page.first,
                ),
                at_us: Some(page.at_us),
                ..Violation::default()
            });
        }
    }
    findings.count_as(pages, "history page", "did not match the log");
    let comparisons = pages - beyond;
    let pages = count(pages, "page");
    findings.report_past_log_end(context, beyond, &pages);
    findings.finish(
        comparisons,
        format!("{pages} of {}", count(messages, "message")),
    )
}

/// Index of the last message of a non-empty page.
fn last_index(page: &PageRead) -> u64 {
    page.first.saturating_add(page.count - 1)
}

/// Describes the contradiction if a page is empty although the session already knew of more messages.
fn ends_early(session: &Session, page: &PageRead) -> Option<String> {
    let read = session.reads.iter().filter_map(|read| read.done);
    let read = read.map(|(at_us, length, _)| (at_us, length));
    let page_read = session.pages.iter().filter(|page_read| page_read.count > 0);
    let page_read = page_read.map(|page_read| (page_read.at_us, last_index(page_read)));
    let before = (read.chain(page_read)).filter(|&(at_us, _)| at_us < page.at_us);
    let known = before.map(|(_, length)| length).max()?;
    (known >= page.first).then(|| format!("though it knew of {} before", count(known, "message")))
}

fn problem(context: &ChatContext, page: &PageRead) -> Option<String> {
    let chat = context.history.chat();
    let range = page.first.checked_sub(1).and_then(|from| {
        let to = from.checked_add(page.count)?;
        chat.get(usize::try_from(from).ok()?..usize::try_from(to).ok()?)
    });
    let Some(range) = range else {
        if context.may_be_past_log_end(page.at_us) {
            return None;
        }
        return Some(format!(
            "but the log has {}",
            count(chat.len() as u64, "message")
        ));
    };
    let digest = page_digest(
        range
            .iter()
            .map(|applied| (applied.client, applied.seq, applied.digest)),
    );
    (digest != page.digest).then(|| "and the log holds something else there".to_string())
}
