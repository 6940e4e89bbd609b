//! What passes between a description and the plan or description that uses it.

use std::collections::BTreeMap;
use std::path::Path;

use crate::plan::error::SourceSpan;
use crate::plan::raw::RawEntry;
use crate::plan::reader::Reader;
use crate::system::Claim;
use crate::workload::Model;

/// The longest chain of descriptions that use each other.
const MAX_DEPTH: usize = 8;

/// The location of a description.
pub(in crate::plan) struct Origin<'a> {
    pub path: &'a Path,
    /// Whether the description is a file of its own, which must state its version, rather than part of a plan.
    pub is_file: bool,
    /// Whether the description is built in, and so has no directory.
    pub is_built_in: bool,
}

impl Origin<'_> {
    pub fn file(path: &Path, is_built_in: bool) -> Origin<'_> {
        Origin {
            path,
            is_file: true,
            is_built_in,
        }
    }

    /// A description inside the file at `path`.
    pub fn inline(path: &Path) -> Origin<'_> {
        Origin {
            path,
            is_file: false,
            is_built_in: false,
        }
    }
}

/// What the plan and the enclosing descriptions impose on a description. The default imposes nothing.
#[derive(Clone, Copy, Default)]
pub(in crate::plan) struct UseScope<'a> {
    /// Whether the plan gives the number of servers.
    pub has_plan_size: bool,
    /// The roles that the plan resizes, each with its size and the span of its entry.
    pub role_sizes: &'a [(String, u16, SourceSpan)],
    /// For a part: the roles of the system around it, which its texts may name too.
    pub outer_roles: &'a [String],
    /// The number of descriptions that use this one.
    pub depth: usize,
}

impl UseScope<'_> {
    /// The scope of the description that `used` names. `None` if the nesting is too deep, as in a cycle.
    pub(super) fn nested(mut self, reader: &mut Reader, used: RawEntry) -> Option<Self> {
        if self.depth == MAX_DEPTH {
            let message = format!("`use` is nested more than {MAX_DEPTH} levels deep");
            let help = "does a description use itself, directly or through others?";
            reader.error(used.value.span, message, help);
            return None;
        }
        self.depth += 1;
        Some(self)
    }
}

/// What a description implies for its plan, beyond the `Description` itself. It is filled in even if the description
/// has errors, so that the rest of the plan can still be checked.
#[derive(Default)]
pub(in crate::plan) struct Implied {
    /// The number of servers: as the caller assumed it, unless the description or its roles give one.
    pub servers: u16,
    /// The claim for each workload, unless there is one claim for all.
    pub workload_claims: Option<BTreeMap<Model, Claim>>,
    /// Where a shorthand sets an isolation level, which only transactions have.
    pub isolation_span: Option<SourceSpan>,
    /// Where a shorthand sets the TTL of locks.
    pub ttl_span: Option<SourceSpan>,
}

impl Implied {
    pub fn assuming(servers: u16) -> Implied {
        Implied {
            servers,
            ..Implied::default()
        }
    }
}
