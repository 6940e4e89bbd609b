//! The one place where trials wait for their turn.

use super::trial::Trial;

/// The condition under which a trial starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Rank {
    /// At once: the first measurements, and repetitions.
    Urgent,
    /// In the second half: the repetition of a starved calibration run, which needs the machine to itself for longer than calibration's share.
    Exclusive,
    /// As part of a screening.
    Postponed,
    /// Before the search, because a pass needs it.
    Required,
    /// Before the search, but after the screenings: a long repetition or measurement, or the trial of a single server or of unclaimed error responses.
    Deferred,
    /// Near the end. A server that always reports progress too early would otherwise end `--fail-fast` before any fault could show a bug.
    Late,
    /// If calibration's share has room.
    Optional,
    /// Likewise, in the second half. An unclaimed fault kind cannot change the verdict.
    Unclaimed,
}

#[derive(Debug, Default)]
pub(super) struct Queue(Vec<(Rank, Trial)>);

impl Queue {
    pub fn add(&mut self, rank: Rank, trials: impl IntoIterator<Item = Trial>) {
        self.0.extend(trials.into_iter().map(|it| (rank, it)));
    }

    pub fn of(&self, rank: Rank) -> impl Iterator<Item = &Trial> {
        self.0.iter().filter(move |it| it.0 == rank).map(|it| &it.1)
    }

    /// Removes the trial at this position within its rank.
    pub fn take(&mut self, rank: Rank, position: usize) -> Option<Trial> {
        let (index, _) = self
            .0
            .iter()
            .enumerate()
            .filter(|(_, it)| it.0 == rank)
            .nth(position)?;
        Some(self.0.remove(index).1)
    }

    pub fn take_all(&mut self, rank: Rank) -> Vec<Trial> {
        self.0
            .extract_if(.., |it| it.0 == rank)
            .map(|it| it.1)
            .collect()
    }

    pub fn promote(&mut self, from: Rank, to: Rank) {
        self.0
            .iter_mut()
            .filter(|it| it.0 == from)
            .for_each(|it| it.0 = to);
    }

    pub fn withdraw(&mut self, is_obsolete: impl Fn(&Trial) -> bool) {
        self.0.retain(|it| !is_obsolete(&it.1));
    }
}
