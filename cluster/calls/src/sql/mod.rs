//! What the decoders of SQL databases share: the names of statements, prepared statements, and the classes of errors.

mod statement;
mod tokens;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::event::{Name, Reply};
use crate::ledger::Ledger;
pub(crate) use statement::{Effect, Statement};
pub(crate) use tokens::Dialect;

/// The bytes that are read of a statement.
pub(crate) const MAX_STATEMENT_BYTES: usize = 16 * 1024;
/// The prepared statements that are remembered for one connection.
const MAX_PREPARED: usize = 2048;

/// Classifies an error by its SQLSTATE: <https://www.postgresql.org/docs/current/errcodes-appendix.html>.
pub(crate) fn reply(sqlstate: &[u8]) -> Reply {
    match (sqlstate.get(..2).unwrap_or_default(), sqlstate) {
        // A connection exception, insufficient resources, an intervention, an interruption, or a system, configuration or internal error.
        (b"08" | b"53" | b"57" | b"70" | b"58" | b"F0" | b"XX", _) => Reply::Failure,
        // A read-only server, or a statement whose completion is unknown.
        (_, b"25006" | b"40003") => Reply::Failure,
        // The table, column, function or prepared statement is missing, as after a bad migration. No other request would fare better.
        (b"26", _) | (_, b"42P01" | b"42703" | b"42883" | b"42S02" | b"42S22") => Reply::Failure,
        _ => Reply::Refusal,
    }
}

/// Names the statements of a connection in the context of their transaction.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    last_write: Option<Arc<str>>,
}

impl Transaction {
    /// Records the request to execute a statement.
    pub fn execute(&mut self, statement: &Statement, ledger: &mut Ledger) {
        let (name, is_write) = match (statement.effect, &self.last_write) {
            (Effect::Commit, Some(write)) => (["COMMIT after ", write].concat(), true),
            (effect, _) => (String::from(&*statement.name), effect == Effect::Write),
        };
        ledger.request(Name::Request(name), is_write);
        match statement.effect {
            Effect::Write if !statement.ends_transaction => {
                self.last_write = Some(statement.name.clone())
            }
            effect if effect == Effect::Begin || statement.ends_transaction => {
                self.last_write = None
            }
            _ => {}
        }
    }
}

/// Records a request that only prepares a statement.
pub(crate) fn prepare(statement: &Statement, ledger: &mut Ledger) {
    ledger.request(Name::Request(["PREPARE ", &statement.name].concat()), false);
}

/// A bounded map of prepared statements.
#[derive(Debug, Default)]
pub(crate) struct Prepared(BTreeMap<Vec<u8>, Statement>);

impl Prepared {
    pub fn insert(&mut self, key: &[u8], statement: Statement) {
        if self.0.len() >= MAX_PREPARED {
            self.0.pop_first();
        }
        self.0.insert(significant(key).to_vec(), statement);
    }

    pub fn remove(&mut self, key: &[u8]) {
        self.0.remove(significant(key));
    }

    pub fn get(&self, key: &[u8]) -> Statement {
        self.0
            .get(significant(key))
            .cloned()
            .unwrap_or_else(Statement::unknown)
    }
}

/// PostgreSQL compares only the first 63 bytes of a statement's name.
fn significant(key: &[u8]) -> &[u8] {
    &key[..key.len().min(63)]
}
