//! Finds the time at which a write was overtaken: a later write was acknowledged while it still waited.

use paxosctl_judge::workloads::{NEVER, Operation};

use crate::check::OpenRequest;

/// For each acknowledged write, its call time and the earliest acknowledgement of it or a later one.
#[derive(Default)]
pub(super) struct Overtakers(Vec<(u64, u64)>);

impl Overtakers {
    pub fn new<'a>(writes: impl Iterator<Item = &'a Operation>) -> Self {
        let mut acks = Vec::from_iter(
            writes
                .filter(|it| it.is_ok())
                .map(|it| (it.called_us, it.returned_us)),
        );
        acks.sort_unstable();
        let mut earliest_us = NEVER;
        for (_, acked_us) in acks.iter_mut().rev() {
            earliest_us = earliest_us.min(*acked_us);
            *acked_us = earliest_us;
        }
        Overtakers(acks)
    }

    /// The first acknowledgement of a write that was called after this time, or [`NEVER`].
    pub fn first_ack_after(&self, called_us: u64) -> u64 {
        let later = self.0.partition_point(|it| it.0 <= called_us);
        self.0.get(later).map_or(NEVER, |it| it.1)
    }

    /// Ends a request's wait when it is overtaken. Its acknowledgement remains, as a request of its own.
    pub fn shorten(&self, request: OpenRequest) -> [Option<OpenRequest>; 2] {
        let to_us = self.first_ack_after(request.from_us);
        if request.to_us <= to_us {
            return [Some(request), None];
        }
        let wait = OpenRequest {
            to_us,
            acked: false,
            ..request
        };
        let ack = OpenRequest {
            from_us: request.to_us,
            ..request
        };
        [Some(wait), request.acked.then_some(ack)]
    }
}
