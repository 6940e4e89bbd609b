//! Released methods of the types that `paxosctl-chaos` re-exports. A method must be defined in its type's crate, so
//! these cannot be in the facade. The engine and the program use none of them.

mod process_states;
mod renamed_methods;

use crate::record::{AssertionRecord, ClockGaps, Fact, OutsideData, Record, UnreadAssertions};
use crate::stored::history::{OTHER_PORTS, encode_record};
use crate::under_test::{ExitStatus, ExpectedExit, LinkHits};

/// Gives each of these facts the method `into_hits`.
macro_rules! into_hits {
    ($($fact:ty => $variant:ident),*) => {$(
        impl $fact {
            /// The line of the history, written at `at_us`.
            pub fn into_hits(self, at_us: u64) -> LinkHits {
                let fact = Fact::$variant(self);
                encode_record(Record { at_us, fact })
            }
        }
    )*};
}

into_hits!(
    AssertionRecord => Assertion,
    UnreadAssertions => UnreadAssertions,
    ClockGaps => ClockGaps,
    OutsideData => OutsideData
);

impl crate::system::ProtocolSpec {
    /// Whether this client implements the operations of a workload.
    pub fn supports(&self, workload: paxosctl_judge::workloads::Model) -> bool {
        crate::workload::Model::from(workload).has_client(self)
    }
}

impl LinkHits {
    /// The `rule` of the lines that count, by port instead of by link, the packets that this port fault did not select.
    pub fn other_ports_rule(fault: &str) -> String {
        format!("{OTHER_PORTS}{fault}")
    }
}

impl ExpectedExit {
    /// Whether an exit with this status is expected.
    pub fn expects(self, status: &str) -> bool {
        ExitStatus::parse(status).is_expected(self)
    }
}
