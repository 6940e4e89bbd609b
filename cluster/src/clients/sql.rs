//! Multi-step transactions for SQL databases, with one row per key.

use std::cell::RefCell;
use std::collections::HashSet;

use bytes::Bytes;
use serde_json::Value;

use super::stream::OpError;
use super::transaction::TxnStep;

/// Result of a statement.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Rows {
    /// The first column of each row; `None` is null.
    pub values: Vec<Option<Bytes>>,
    /// Number of rows affected or returned.
    pub count: u64,
}

impl Rows {
    /// The first row's value.
    pub fn first(&self) -> Option<&Bytes> {
        self.values.first()?.as_ref()
    }

    /// The first row's value as text; empty if there is none.
    pub fn text(&self) -> String {
        let first = self.first().map_or(&[][..], |value| &value[..]);
        String::from_utf8_lossy(first).into_owned()
    }
}

/// A connection to a database.
pub trait SqlConnection {
    /// Executes a statement, in autocommit mode or as a step of a transaction. With several statements, returns the
    /// rows of the last.
    async fn query(&mut self, statement: &str) -> Result<Rows, OpError>;

    /// Commits a multi-step transaction. Fewer errors are definite failures here than for a statement.
    async fn commit(&mut self) -> Result<(), OpError>;
}

/// A database's SQL for the parts of a transaction.
pub trait SqlDialect {
    type Client: SqlConnection;

    /// Serialized keys whose rows are known to exist.
    fn existing_rows(&self) -> &RefCell<HashSet<String>>;

    /// Whether read-only transactions may run on a replica, which cannot insert rows and may not have them yet.
    fn has_replica_reads(&self) -> bool {
        false
    }

    /// Builds the statement that inserts a key's row if it is absent.
    fn insert_row_sql(&self, key: &Value) -> String;

    fn begin_sql(&self) -> &str;

    /// Builds the statement for a step on an existing row. A list is a single row, so that concurrent appends to it
    /// conflict.
    fn step_sql(&self, step: &TxnStep) -> String;

    /// Extracts the value that a step read.
    fn parse_value(&self, rows: &Rows) -> Option<Value>;
}

/// Executes the steps atomically, sending each after the response to the previous one. Nothing takes effect before the
/// commit, so any earlier error is a definite failure, whatever happened to the connection.
pub async fn transact<S: SqlDialect>(
    database: &S,
    client: &mut S::Client,
    steps: &[TxnStep],
) -> Result<Value, OpError> {
    let is_replica_read =
        database.has_replica_reads() && steps.iter().all(|step| matches!(step, TxnStep::Read(_)));
    if !is_replica_read {
        let rows = ensure_rows(database, client, steps).await;
        rows.map_err(OpError::into_definite)?;
    }
    let begun = client.query(database.begin_sql()).await;
    begun.map_err(OpError::into_definite)?;
    let mut results = Vec::new();
    for step in steps {
        let done = client.query(&database.step_sql(step)).await;
        let error = match done {
            Ok(rows) if rows.count > 0 || is_replica_read => {
                results.push(step.to_result(database.parse_value(&rows)));
                continue;
            }
            // A database that lost this row may have lost others too.
            Ok(_) => {
                database.existing_rows().borrow_mut().clear();
                OpError::Rejected("the row of a key is missing".into())
            }
            Err(error) => error,
        };
        return Err(abort(client, error).await);
    }
    client.commit().await?;
    Ok(results.into())
}

/// Ends a transaction in which a statement failed, and returns the operation's error. The rollback keeps the connection usable.
pub(super) async fn abort(client: &mut impl SqlConnection, error: OpError) -> OpError {
    if !error.keeps_connection() {
        return error.into_definite();
    }
    match client.query("rollback").await {
        Ok(_) => error,
        Err(_) => OpError::Failed(error.to_string()),
    }
}

/// Creates a row for each key before the transaction begins. PostgreSQL's serializable isolation can be violated for
/// rows that are being inserted (<https://hackorum.dev/topics/139733>).
async fn ensure_rows<S: SqlDialect>(
    database: &S,
    client: &mut S::Client,
    steps: &[TxnStep],
) -> Result<(), OpError> {
    for key in steps.iter().map(TxnStep::key) {
        let name = key.to_string();
        if !database.existing_rows().borrow().contains(&name) {
            client.query(&database.insert_row_sql(key)).await?;
            database.existing_rows().borrow_mut().insert(name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::runtime::Builder;

    use super::*;

    /// A database on which all statements succeed, except those with a given prefix.
    #[derive(Default)]
    struct MockDatabase {
        rows: RefCell<HashSet<String>>,
    }

    /// The prefix of the failing statements, and their error.
    type Client = (&'static str, fn(String) -> OpError);

    impl SqlConnection for Client {
        async fn query(&mut self, statement: &str) -> Result<Rows, OpError> {
            let (begin, error) = self;
            match statement.starts_with(*begin) {
                true => Err(error(statement.into())),
                false => Ok(Rows {
                    values: Vec::new(),
                    count: 1,
                }),
            }
        }

        async fn commit(&mut self) -> Result<(), OpError> {
            self.query("commit").await.map(drop)
        }
    }

    impl SqlDialect for MockDatabase {
        type Client = Client;

        fn existing_rows(&self) -> &RefCell<HashSet<String>> {
            &self.rows
        }

        fn insert_row_sql(&self, _: &Value) -> String {
            "insert".into()
        }

        fn begin_sql(&self) -> &str {
            "begin"
        }

        fn step_sql(&self, _: &TxnStep) -> String {
            "update".into()
        }

        fn parse_value(&self, _: &Rows) -> Option<Value> {
            None
        }
    }

    #[test]
    fn only_the_commit_can_be_indeterminate() {
        let steps = [TxnStep::Append(json!("x"), json!(1))];
        let runtime = Builder::new_current_thread().build().expect("a runtime");
        let done = |begin: &'static str, error: fn(String) -> OpError| {
            let (database, mut client) = (MockDatabase::default(), (begin, error));
            runtime.block_on(transact(&database, &mut client, &steps))
        };
        let done_whole = done("nothing", OpError::Indeterminate).expect("it is done");
        assert_eq!(done_whole, json!([["append", "x", 1]]));
        // The response to the commit was lost or is indeterminate.
        assert!(matches!(
            done("commit", OpError::Indeterminate),
            Err(OpError::Indeterminate(_))
        ));
        assert!(matches!(
            done("commit", OpError::Rejected),
            Err(OpError::Rejected(_))
        ));
        for before in ["insert", "begin", "update"] {
            let lost = done(before, OpError::Indeterminate);
            assert!(
                matches!(lost, Err(OpError::Failed(_))),
                "{before}: {lost:?}"
            );
        }
        assert!(matches!(
            done("update", OpError::Aborted),
            Err(OpError::Aborted(_))
        ));
    }
}
