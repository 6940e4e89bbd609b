//! Converts a chat run into a history of the log model, for the linearizability checker.

use std::collections::HashMap;

use paxosctl_judge::linearizability::{Call, History, ModelKind, Operation, Value};

use super::lines;
use crate::chat::history::ChatHistory;
use crate::saved::history::export::{self, Function, Kind, Line, Process};

/// Maps every message to an append, positioned at its acknowledged index, and every read to a read of the log's length.
pub(super) fn as_log(chat: &ChatHistory) -> History {
    let mut history = History {
        model: ModelKind::Log,
        initial: Value::List(Vec::new()),
        ordered_by_time: false,
        perhaps_keyed: false,
        left_out: 0,
        processes: Vec::new(),
        keys: vec![None],
        operations: Vec::new(),
        failed: Vec::new(),
        times: Vec::new(),
    };
    let mut open: HashMap<u32, usize> = HashMap::new();
    let result = lines(chat, &mut |line| {
        add_line(line, &mut history, &mut open);
        Ok(())
    });
    debug_assert!(result.is_ok(), "taking a line never fails");
    let all = history.operations.len();
    // A read without a response constrains nothing.
    history
        .operations
        .retain(|operation| operation.returned.is_some() || is_append(operation));
    history.left_out = all - history.operations.len();
    history
}

fn is_append(operation: &Operation) -> bool {
    matches!(operation.call, Call::Append(..))
}

fn add_line(line: &Line, history: &mut History, open: &mut HashMap<u32, usize>) {
    let Process::Client(process) = line.process else {
        return;
    };
    // Logical times start at 1, like line numbers.
    let time = line.index + 1;
    let call = match (line.function, &line.value) {
        (Function::Append, export::Value::Text(text)) => {
            Call::Append(Value::text(text), line.position)
        }
        (Function::Read, export::Value::Length(length)) => {
            Call::Read(Value::Int(i64::try_from(*length).unwrap_or(i64::MAX)))
        }
        _ => Call::Read(Value::Nil),
    };
    match line.kind {
        Kind::Invoke => {
            while history.processes.len() <= process as usize {
                history.processes.push(history.processes.len().to_string());
            }
            open.insert(process, history.operations.len());
            history.operations.push(Operation {
                process,
                key: 0,
                call,
                called_line: 0,
                returned_line: None,
                called: time,
                returned: None,
            });
        }
        Kind::Ok => {
            if let Some(index) = open.remove(&process) {
                let operation = &mut history.operations[index];
                operation.call = call;
                operation.returned = Some(time);
            }
        }
        Kind::Fail | Kind::Info => {}
    }
}
