//! What is under test: the built-in chat, or any system that a description tells how to run.

mod answers;
mod builtin;
mod changed;
mod claim;
mod container;
mod description;
mod maelstrom;
mod places;
mod speakers;

use serde::{Deserialize, Serialize};

pub use answers::{Answer, Answers, Has, Statuses};
pub use builtin::{BuiltIn, builtin, builtins};
pub use changed::Unmarked;
pub use claim::{Claim, Sessions};
pub use container::{Container, Ids, Mount, Mounted, Runs, Service, Until};
pub use description::{
    Changes, Command, Crash, Description, FileText, Http, Leader, ListText, Need, Process, Ready,
    Recipe, StopSignal,
};
pub use maelstrom::{Logged, Maelstrom, ServerNames, Spread, Topology, Workload};
pub use places::{Host, Places, literal};
pub use speakers::{COMMON_OPTIONS, SPEAKERS, Speaker};

use crate::verb::Who;

/// Everything that a description can say, in one commented example that is a description itself: a
/// start for one's own.
///
/// ```yaml
#[doc = include_str!("example.yaml")]
/// ```
pub const EXAMPLE: &str = include_str!("example.yaml");

/// The system that a plan is run against.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum System {
    /// The built-in one: the only one whose insides are checked, and that can be simulated.
    #[default]
    Chat,
    /// Programs that know nothing of paxosctl.
    Described(Box<Description>),
}

impl System {
    /// What faults make of it.
    pub fn who(&self) -> Vec<Who> {
        match (self, self.maelstrom()) {
            (System::Chat, _) => vec![Who::TheChat],
            (System::Described(_), Some(_)) => vec![Who::Others, Who::Maelstrom],
            (System::Described(_), None) => vec![Who::Others, Who::InHosts],
        }
    }

    /// As people call it: `chat`, `etcd`.
    pub fn name(&self) -> &str {
        match self {
            System::Chat => "chat",
            System::Described(description) => &description.name,
        }
    }

    /// Whether its nodes can be run in virtual time, too.
    pub fn can_be_simulated(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether a plan says who leads first. Others elect whom they like.
    pub fn has_first_leader(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether its servers do to themselves what is wrong with their disks. Others need disks that can be broken.
    pub fn breaks_own_disks(&self) -> bool {
        matches!(self, System::Chat)
    }

    /// Whether a cluster that is left running ends with the process that made it, which must stay for that.
    pub fn needs_keeper(&self) -> bool {
        matches!(self, System::Described(_))
    }

    /// How its servers are called.
    pub fn server_names(&self) -> ServerNames {
        match self.maelstrom() {
            Some(how) if how.from_n1 => ServerNames::FromN1,
            Some(_) => ServerNames::FromN0,
            None => ServerNames::FromS1,
        }
    }

    /// How its servers are run, where they are written for Maelstrom.
    pub fn maelstrom(&self) -> Option<&Maelstrom> {
        self.description()?.maelstrom.as_ref()
    }

    /// The same as [`System::description`], to be changed.
    pub fn description_mut(&mut self) -> Option<&mut Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }

    /// The description of a system that is not the chat.
    pub fn description(&self) -> Option<&Description> {
        match self {
            System::Chat => None,
            System::Described(description) => Some(description),
        }
    }
}
