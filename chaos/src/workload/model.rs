//! The workloads that plans can run.
//!
//! The enums of `paxosctl-judge` are released and exhaustive, so the engine has its own. A workload that the judge lacks
//! has a *base* there: the model whose kinds of operations it shares, and by which its histories are parsed.

use paxosctl_judge::workloads as judge;
use serde::{Deserialize, Serialize};

use super::{JepsenWorkload, OpKind};

/// The data type that a workload operates on. [`judge::Model`] describes the variants that it shares.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum Model {
    #[default]
    Register,
    Set,
    Log,
    Queue,
    Counter,
    Echo,
    UniqueIds,
    ListAppend,
    RwRegister,
    Stream,
    Mutex,
    Bank,
    LongFork,
    /// `send` puts and deletions to a store with a change feed, `poll` watches of that feed, and `read` all keys.
    Watch,
}

/// Generates the conversions, given the variants that both enums have.
macro_rules! convert_models {
    ($($model:ident)*) => {
        impl From<judge::Model> for Model {
            fn from(model: judge::Model) -> Model {
                match model {
                    $(judge::Model::$model => Model::$model,)*
                }
            }
        }

        impl Model {
            /// The judge's model with the same kinds of operations.
            pub fn base(self) -> judge::Model {
                match self {
                    $(Model::$model => judge::Model::$model,)*
                    Model::Watch => judge::Model::Stream,
                }
            }
        }
    };
}

convert_models! {
    Register Set Log Queue Counter Echo UniqueIds ListAppend RwRegister Stream Mutex Bank LongFork
}

impl Model {
    /// The workloads that an external system supports if its description names none.
    pub const ALL: [Model; 7] = [
        Model::Register,
        Model::Set,
        Model::Log,
        Model::Queue,
        Model::Counter,
        Model::ListAppend,
        Model::RwRegister,
    ];

    /// The workloads of external systems whose clients keep no position in a log or a feed.
    pub fn for_external_systems() -> impl Iterator<Item = Model> {
        judge::Model::for_external_systems().map(Model::from)
    }

    /// Every workload that a description can name.
    pub fn describable() -> impl Iterator<Item = Model> {
        Model::for_external_systems().chain([Model::Stream, Model::Watch])
    }

    /// Whether the released enum has this workload.
    pub fn is_released(self) -> bool {
        Model::from(self.base()) == self
    }

    /// The workload's name in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Model::Watch => "watch",
            _ => self.base().as_str(),
        }
    }

    /// The operations that every client of this workload knows.
    pub fn functions(self) -> &'static [OpKind] {
        match self {
            Model::Register => &[OpKind::Read, OpKind::Write, OpKind::Cas],
            Model::Set | Model::Counter => &[OpKind::Read, OpKind::Add],
            Model::Log => &[OpKind::Read, OpKind::Append],
            Model::Queue => &[OpKind::Enqueue, OpKind::Dequeue],
            Model::Echo => &[OpKind::Echo],
            Model::UniqueIds => &[OpKind::Generate],
            Model::ListAppend | Model::RwRegister | Model::LongFork => &[OpKind::Txn],
            Model::Mutex => &[OpKind::Acquire, OpKind::Release],
            Model::Bank => &[OpKind::Read, OpKind::Transfer],
            Model::Stream => &[OpKind::Send, OpKind::Poll],
            Model::Watch => &[OpKind::Send, OpKind::Poll, OpKind::Read],
        }
    }

    /// The further operation that deletes a key or an element. No default mix has it.
    pub fn deletion(self) -> Option<OpKind> {
        match self {
            Model::Register => Some(OpKind::Delete),
            Model::Set => Some(OpKind::Remove),
            _ => None,
        }
    }

    /// See [`judge::Model::has_fixed_claim`].
    pub fn has_fixed_claim(self) -> bool {
        self.base().has_fixed_claim()
    }

    /// See [`judge::Model::has_steps`].
    pub fn has_steps(self) -> bool {
        self.base().has_steps()
    }

    /// See [`judge::Model::has_keys`].
    pub fn has_keys(self) -> bool {
        self.base().has_keys()
    }

    /// See [`judge::Model::is_collection`].
    pub fn is_collection(self) -> bool {
        self.base().is_collection()
    }

    /// See [`judge::Model::has_multiple_keys`].
    pub fn has_multiple_keys(self) -> bool {
        self.base().has_multiple_keys()
    }

    /// See [`judge::Model::has_transactions`].
    pub fn has_transactions(self) -> bool {
        self.base().has_transactions()
    }

    /// See [`judge::Model::write_op_name`].
    pub fn write_op_name(self) -> &'static str {
        self.base().write_op_name()
    }
}

/// The workload of an imported history.
#[derive(Debug, Clone, PartialEq)]
pub enum Workload {
    /// A workload that plans can run.
    Planned(Model),
    /// A workload that exists only for imported histories.
    Foreign(JepsenWorkload),
}

impl From<judge::Workload> for Workload {
    fn from(workload: judge::Workload) -> Workload {
        match workload {
            judge::Workload::Planned(model) => Workload::Planned(model.into()),
            judge::Workload::Foreign(foreign) => Workload::Foreign(foreign),
        }
    }
}

impl Workload {
    /// The judge's workload with the same kinds of operations.
    pub fn base(&self) -> judge::Workload {
        match self {
            Workload::Planned(model) => judge::Workload::Planned(model.base()),
            Workload::Foreign(foreign) => judge::Workload::Foreign(foreign.clone()),
        }
    }

    /// The plan model with the same kind of elements.
    pub fn model(&self) -> Model {
        match self {
            Workload::Planned(model) => *model,
            Workload::Foreign(_) => self.base().model().into(),
        }
    }
}
