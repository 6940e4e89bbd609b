//! The part of a backend that watches servers for the events of triggers.

use crate::plan::Watch;
use crate::saved::record::HeldCall;

pub trait TriggerBackend {
    /// Whether the server printed this text since the run began, which some fault of the plan waits for. The server
    /// is a name, or a role: `leader`, `follower` or `any`.
    fn has_printed(&mut self, server: &str, text: &str) -> bool;

    /// The likely reason why [`TriggerBackend::has_printed`] never held.
    fn why_not_printed(&mut self, server: &str, text: &str) -> String;

    /// Arms a trigger. When it fires at a file operation or a call, that is held until [`TriggerBackend::end_watch`].
    fn watch(&mut self, id: usize, watch: &Watch);

    /// The server on which an armed trigger has fired, if it has.
    fn watch_fired_on(&mut self, id: usize) -> Option<String>;

    /// The call at which an armed trigger has fired, if it has.
    fn held_call(&mut self, id: usize) -> Option<HeldCall>;

    /// The likely reason why an armed trigger never fired.
    fn why_watch_not_fired(&mut self, id: usize) -> Option<String>;

    /// Disarms a trigger, if it is armed, and releases the file operation or call that it holds.
    fn end_watch(&mut self, id: usize);

    /// Whether the thread at a failpoint has gone on or ended, so that the fault would miss it.
    fn has_lost_thread(&mut self, id: usize) -> bool;
}
