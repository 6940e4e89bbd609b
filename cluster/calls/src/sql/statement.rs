//! Names a statement by its verb and its table.

use std::sync::Arc;

use super::tokens::{Dialect, Token, tokens};
use crate::template::{keyword, push_identifier};

/// Of several statements in one request, the last with the greatest effect gives the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effect {
    Rollback,
    Begin,
    Read,
    Commit,
    Write,
}

/// What is kept of the text of one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    pub name: Arc<str>,
    pub effect: Effect,
    pub ends_transaction: bool,
}

/// The words that may stand between a verb and its table.
const MODIFIERS: &[&str] = &[
    "INTO",
    "FROM",
    "TABLE",
    "TABLES",
    "ONLY",
    "LATERAL",
    "IGNORE",
    "LOW_PRIORITY",
    "HIGH_PRIORITY",
    "DELAYED",
    "QUICK",
    "IF",
    "NOT",
    "EXISTS",
];

impl Statement {
    pub fn parse(text: &[u8], dialect: Dialect) -> Statement {
        let mut principal: Option<(Effect, String)> = None;
        let mut ends_transaction = false;
        for tokens in tokens(text, dialect).split(|token| *token == Token::Symbol(b';')) {
            let Some((effect, name)) = describe(tokens) else {
                continue;
            };
            match effect {
                Effect::Commit | Effect::Rollback => ends_transaction = true,
                Effect::Write => ends_transaction = false,
                Effect::Begin | Effect::Read => {}
            }
            if principal
                .as_ref()
                .is_none_or(|(greatest, _)| effect >= *greatest)
            {
                principal = Some((effect, name));
            }
        }
        // Drivers test a connection with an empty statement.
        let (effect, name) = principal.unwrap_or_else(|| (Effect::Read, "PING".into()));
        Statement {
            name: name.into(),
            effect,
            ends_transaction,
        }
    }

    /// A statement whose text was not seen.
    pub fn unknown() -> Statement {
        Statement {
            name: "EXECUTE".into(),
            effect: Effect::Write,
            ends_transaction: false,
        }
    }
}

/// Returns the effect and the name of a single statement, unless it is empty.
fn describe(tokens: &[Token<'_>]) -> Option<(Effect, String)> {
    let start = tokens
        .iter()
        .position(|token| *token != Token::Symbol(b'('))?;
    let (mut name, rest) = match &tokens[start..] {
        [Token::Word(verb), rest @ ..] => (keyword(verb), rest),
        _ => return Some((Effect::Read, "?".into())),
    };
    let has = |keyword| rest.iter().any(|token| token.is(keyword));
    let after = |keyword| {
        rest.iter()
            .position(|token| token.is(keyword))
            .map(|index| &rest[index..])
    };
    let (effect, object) = match name.as_str() {
        "BEGIN" => (Effect::Begin, None),
        "START" if has("TRANSACTION") => return Some((Effect::Begin, "BEGIN".into())),
        "COMMIT" if has("PREPARED") => (Effect::Write, None),
        "COMMIT" | "END" => return Some((Effect::Commit, "COMMIT".into())),
        "ROLLBACK" | "ABORT" if !has("TO") => return Some((Effect::Rollback, "ROLLBACK".into())),
        "SELECT" => (
            Effect::Read,
            source(tokens, Choice::Outermost).or_else(|| function(rest)),
        ),
        "WITH" => match embedded_write(rest) {
            Some(write) => return describe(write),
            None => {
                name = "SELECT".into();
                (Effect::Read, source(rest, Choice::First))
            }
        },
        "INSERT" | "UPDATE" | "MERGE" | "REPLACE" | "UPSERT" | "TRUNCATE" | "CALL" => {
            (Effect::Write, Some(rest))
        }
        "DELETE" => (Effect::Write, after("FROM")),
        "COPY" if has("TO") => (Effect::Read, Some(rest)),
        "COPY" => (Effect::Write, Some(rest)),
        "CREATE" | "ALTER" | "DROP" | "RENAME" | "LOAD" => (Effect::Write, after("TABLE")),
        "DO" | "EXECUTE" | "GRANT" | "REVOKE" | "REFRESH" => (Effect::Write, None),
        "LOCK" => (Effect::Read, Some(rest)),
        _ => (Effect::Read, None),
    };
    push_object(&mut name, object.unwrap_or_default());
    Some((effect, name))
}

/// Appends the identifier at the start of `tokens`, without its schema.
fn push_object(name: &mut String, tokens: &[Token<'_>]) {
    let modifiers = tokens
        .iter()
        .take_while(|token| token.is_any(MODIFIERS))
        .count();
    let mut tokens = &tokens[modifiers..];
    while let [_, Token::Symbol(b'.'), rest @ ..] = tokens {
        tokens = rest;
    }
    if let [
        token @ (Token::Word(identifier) | Token::Quoted(identifier)),
        ..,
    ] = tokens
    {
        name.push(' ');
        let start = name.len();
        push_identifier(name, identifier);
        if matches!(token, Token::Word(_)) {
            name[start..].make_ascii_lowercase();
        }
    }
}

/// The table that names a query with subqueries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    Outermost,
    /// For common table expressions, since the outermost query reads only their aliases.
    First,
}

/// The tokens after the `FROM` of a `SELECT`. That word also occurs in `EXTRACT(… FROM …)` and `IS DISTINCT FROM`.
fn source<'a, 'b>(tokens: &'a [Token<'b>], choice: Choice) -> Option<&'a [Token<'b>]> {
    // For each open parenthesis, whether a `SELECT` stands before it at the enclosing depth.
    let mut enclosing = Vec::new();
    let mut is_in_select = false;
    let mut best: Option<(usize, &[Token<'_>])> = None;
    for (index, token) in tokens.iter().enumerate() {
        match token {
            Token::Symbol(b'(') => enclosing.push(std::mem::take(&mut is_in_select)),
            Token::Symbol(b')') => is_in_select = enclosing.pop().unwrap_or(false),
            _ if token.is("SELECT") => is_in_select = true,
            _ if is_in_select && token.is("FROM") && !tokens[index - 1].is("DISTINCT") => {
                let mut rest = &tokens[index + 1..];
                // MySQL's dumps and some mappers put joins in parentheses.
                while let [Token::Symbol(b'('), inner @ ..] = rest {
                    rest = inner;
                }
                let is_table = rest
                    .first()
                    .is_some_and(|next| !next.is_any(&["SELECT", "WITH", "VALUES"]));
                let depth = if choice == Choice::First {
                    0
                } else {
                    enclosing.len()
                };
                if is_table && best.is_none_or(|(least, _)| depth < least) {
                    best = Some((depth, rest));
                }
            }
            _ => {}
        }
    }
    best.map(|(_, rest)| rest)
}

/// The function that a `SELECT` without a table calls.
fn function<'a, 'b>(tokens: &'a [Token<'b>]) -> Option<&'a [Token<'b>]> {
    match tokens {
        [Token::Word(_), Token::Symbol(b'('), ..]
        | [_, Token::Symbol(b'.'), _, Token::Symbol(b'('), ..] => Some(tokens),
        _ => None,
    }
}

/// The last write among the common table expressions and the statement after them.
fn embedded_write<'a, 'b>(tokens: &'a [Token<'b>]) -> Option<&'a [Token<'b>]> {
    let starts_write = |window: &[Token<'_>]| {
        // The parenthesis excludes `FOR UPDATE` and `DO UPDATE`. MySQL also has a function `INSERT()`.
        matches!(
            window,
            [
                Token::Symbol(b'(' | b')'),
                _,
                Token::Word(_) | Token::Quoted(_)
            ]
        ) && window[1].is_any(&["INSERT", "UPDATE", "DELETE", "MERGE"])
    };
    Some(&tokens[tokens.windows(3).rposition(starts_write)? + 1..])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn statements_are_named_by_verb_and_table() {
        use Dialect::{MySql, Postgres};
        use Effect::{Begin, Commit, Read, Rollback, Write};
        for (dialect, text, name, effect) in [
            (
                Postgres,
                "insert into public.Charges(id) values ('a')",
                "INSERT charges",
                Write,
            ),
            (
                Postgres,
                "/* a /* b */ c */ -- d\nUPDATE ONLY \"s\".\"Jobs\" SET a = 1",
                "UPDATE Jobs",
                Write,
            ),
            (
                Postgres,
                "delete from events_2027_01 where a",
                "DELETE events_?_?",
                Write,
            ),
            (
                Postgres,
                "select extract(day from a), b is distinct from c, (select 1 from d) from e for update",
                "SELECT e",
                Read,
            ),
            (
                Postgres,
                "select count(*) from (select a from b) c",
                "SELECT b",
                Read,
            ),
            (
                Postgres,
                "(select a from b) union (select a from c)",
                "SELECT b",
                Read,
            ),
            (
                Postgres,
                "select 'from a', E'\\' from b', $x$ from c $x$, $1, '\\' from d",
                "SELECT d",
                Read,
            ),
            (
                Postgres,
                "select pg_catalog.pg_advisory_lock(1)",
                "SELECT pg_advisory_lock",
                Read,
            ),
            (Postgres, "select 1", "SELECT", Read),
            (
                Postgres,
                "with a as (select 1 from jobs for update) select * from a",
                "SELECT jobs",
                Read,
            ),
            (
                Postgres,
                "with a as (select 1 from b for update skip locked) update jobs set c = 1",
                "UPDATE jobs",
                Write,
            ),
            (
                Postgres,
                "with a as (delete from jobs returning *) select * from a",
                "DELETE jobs",
                Write,
            ),
            (
                Postgres,
                "with a as (select 1) insert into b select 1 on conflict (c) do update set d = 1",
                "INSERT b",
                Write,
            ),
            (
                Postgres,
                "begin; update a set b = ';'; select 1; commit",
                "UPDATE a",
                Write,
            ),
            (Postgres, "copy jobs to '/tmp/secret'", "COPY jobs", Read),
            (
                Postgres,
                "create table if not exists jobs ()",
                "CREATE jobs",
                Write,
            ),
            (
                Postgres,
                "create role alice password 'secret'",
                "CREATE",
                Write,
            ),
            (Postgres, "set search_path = tenant", "SET", Read),
            (Postgres, "start transaction read only", "BEGIN", Begin),
            (Postgres, "END;", "COMMIT", Commit),
            (Postgres, "abort", "ROLLBACK", Rollback),
            (Postgres, "rollback to savepoint s1", "ROLLBACK", Read),
            (Postgres, "-- ping", "PING", Read),
            (
                MySql,
                "# a\ninsert ignore `d`.`sbtest1` values (1)",
                "INSERT sbtest?",
                Write,
            ),
            (
                MySql,
                "select 'a\\' from b', \"\\\" from c\", 1--1 from (d join e)",
                "SELECT d",
                Read,
            ),
            (
                MySql,
                "load data infile 'secret' into table jobs",
                "LOAD jobs",
                Write,
            ),
        ] {
            let statement = Statement::parse(text.as_bytes(), dialect);
            assert_eq!(
                (&*statement.name, statement.effect),
                (name, effect),
                "{text}"
            );
        }
    }

    proptest! {
        #![proptest_config(test_settings::seeded(2000))]

        #[test]
        fn no_literal_is_named_wherever_the_text_ends(
            text in r"((select|from|with|insert into|update|delete|table|\(|\)|;|\.|t|'; update zz '' from zz'|\$a\$ from zz\$a\$|/\* from zz \*/) ){1,12}",
            end: prop::sample::Index,
        ) {
            let statement = Statement::parse(&text.as_bytes()[..=end.index(text.len())], Dialect::Postgres);
            prop_assert!(!statement.name.to_lowercase().contains('z'), "{}", statement.name);
        }
    }
}
