//! Parsers for history files: EDN, JSON and Jepsen's log lines. The format is detected from the start of the file, and
//! invocations are paired with their completions. All three checkers import through this module.

pub(crate) mod detect_format;
pub(crate) mod edn;
pub(crate) mod event;
pub(crate) mod export;
pub(crate) mod jepsen_log;
pub(crate) mod nemesis;
pub(crate) mod op_maps;
pub(crate) mod order;
pub(crate) mod pair;
pub(crate) mod pool;
pub(crate) mod scalar;
pub(crate) mod value;

use std::io::{BufRead, BufReader, Cursor, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;

pub(crate) use detect_format::FileFormat;
use detect_format::detect_format;
pub(crate) use edn::{EdnError, Reader};
use event::Event;
pub(crate) use event::{EventType, format_time, time};
pub(crate) use op_maps::NON_CLIENTS;
pub(crate) use order::{Span, Timestamps};
pub(crate) use pair::{Completion, PairedOp, double_invoke_error, unmatched_return_error};
use pair::{Pairing, Pairs};
use pool::ResponsePool;
pub(crate) use pool::intern;
pub use value::{Value, json_value, quoted};

/// An error while importing a history. `line` is 1-based; 0 refers to the whole file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The input is not a valid history for this model.
    #[error("{reason}")]
    Malformed {
        /// Line of the error.
        line: u64,
        /// Description of the error.
        reason: String,
        /// Suggested fix; may be empty.
        help: String,
    },
    /// The history alone exceeds the memory limit.
    #[error("the history needs more than {limit} bytes of memory")]
    TooLarge {
        /// The limit in bytes.
        limit: usize,
    },
}

impl ImportError {
    pub(crate) fn new(
        line: u64,
        reason: impl Into<String>,
        help: impl Into<String>,
    ) -> ImportError {
        ImportError::Malformed {
            line,
            reason: reason.into(),
            help: help.into(),
        }
    }
}

/// Number of leading bytes examined to detect the format.
const SNIFF_BYTES: u64 = 1 << 16;
/// Size of the reads after the leading bytes.
const BUFFER_BYTES: usize = 1 << 16;

/// A parsed file, before a model interprets it.
pub(crate) struct ParsedFile {
    pub pairs: Pairs,
    pub is_json: bool,
    /// Whether the lines were reordered by their times.
    pub ordered_by_time: bool,
}

/// Detects the format and returns a reader for the whole file, as UTF-8 without a byte-order mark.
pub(crate) fn sniff_format(
    input: &mut dyn BufRead,
) -> Result<(FileFormat, impl BufRead), ImportError> {
    let mut decoded = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(input);
    let mut head = Vec::new();
    (decoded.by_ref().take(SNIFF_BYTES).read_to_end(&mut head))
        .map_err(|error| ImportError::new(1, format!("cannot be read: {error}"), ""))?;
    let form = detect_format(&head)?;
    let rest = BufReader::with_capacity(BUFFER_BYTES, decoded);
    Ok((form, Cursor::new(head).chain(rest)))
}

pub(crate) fn read(
    input: &mut dyn BufRead,
    pool: Option<ResponsePool>,
    memory_limit: usize,
) -> Result<ParsedFile, ImportError> {
    let (form, input) = sniff_format(input)?;
    let mut pairing = Pairing::new(form.slack(), pool);
    let mut take = |event: Event| {
        pairing.push(event)?;
        if pairing.bytes() > memory_limit {
            return Err(ImportError::TooLarge {
                limit: memory_limit,
            });
        }
        Ok(())
    };
    let run = match form {
        FileFormat::Edn => op_maps::read(input, false, &mut take)?,
        FileFormat::Json => op_maps::read(input, true, &mut take)?,
        FileFormat::Log => jepsen_log::read(input, &mut take).map(|()| None)?,
    };
    let (mut pairs, ordered_by_time) = pairing.finish()?;
    pairs.export.run = run;
    Ok(ParsedFile {
        pairs,
        is_json: form == FileFormat::Json,
        ordered_by_time,
    })
}
