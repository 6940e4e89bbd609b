//! The faults at the end of a run that expose latent damage.
//!
//! A server reads its files only when it starts, and in many systems only the leader's state is ever read.

use super::schedule::Schedule;
use paxosctl_engine::fault::NodeSelector::{Leader, Servers};
use paxosctl_engine::fault::kill::KILL;
use paxosctl_engine::fault::partition::PARTITION;
use paxosctl_engine::fault::pause::PAUSE;
use paxosctl_engine::fault::power_off::POWER_OFF;
use paxosctl_engine::fault::stop::STOP;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::explore) enum Epilogue {
    None,
    /// Each server restarts.
    Restart,
    /// Other servers lead. A restart would clear damage that is only in memory.
    Rotation,
    Both,
}

impl Epilogue {
    pub const WEIGHTED: [(Epilogue, u32); 4] = [
        (Epilogue::None, 10),
        (Epilogue::Restart, 5),
        (Epilogue::Rotation, 3),
        (Epilogue::Both, 2),
    ];
}

impl Schedule {
    /// Extends the schedule. With `in_turn`, only one server is faulty at a time.
    pub(in crate::explore) fn epilogue(&mut self, epilogue: Epilogue, in_turn: bool) {
        let mut steps = Vec::new();
        if matches!(epilogue, Epilogue::Restart | Epilogue::Both) {
            let kind = self.pick_kind(&[(&KILL, 3), (&STOP, 2), (&POWER_OFF, 2)]);
            let targets = if in_turn || self.chance(0.3) {
                self.each_server()
            } else {
                vec![Servers]
            };
            for target in targets {
                steps.push((
                    self.action(kind, &target),
                    self.instant(),
                    self.restart + 0.5,
                ));
            }
        }
        if matches!(epilogue, Epilogue::Rotation | Epilogue::Both) && self.servers.len() > 2 {
            let kind = self.pick_kind(&[(&PARTITION, 8), (&PAUSE, 2), (&KILL, 1)]);
            let leaders = if self.has_leader {
                vec![Leader; 2]
            } else {
                self.each_server()
            };
            for leader in leaders.iter().take(3) {
                steps.push((self.action(kind, leader), self.between(1.4, 2.0), 0.3));
            }
        }
        steps.retain(|(action, ..)| self.kinds.contains(action.kind));
        // The servers first catch up, and so store what the faults did to them.
        let mut gap = self.between(0.3, 1.5) + self.restart / 2.0;
        for (action, lasts, rest) in steps {
            if in_turn {
                self.end += self.add_in_turn(lasts, action);
                continue;
            }
            let at = self.end + std::mem::replace(&mut gap, rest);
            self.end = at + lasts;
            self.add(at, lasts, action);
        }
    }
}
