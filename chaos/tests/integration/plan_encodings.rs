//! Tests that plans and scripts parse the same in every encoding, and with the confusable characters that word
//! processors, web pages and phones substitute.

use std::fs;
use std::path::Path;

use paxosctl_engine::plan::{self, Plan};

use crate::support::plans::{difference, files};

/// Writes these bytes to a plan file in `dir` and loads it.
fn load(bytes: &[u8], dir: &Path) -> Plan {
    let path = dir.join("plan.yaml");
    fs::write(&path, bytes).expect("written");
    plan::load(&path).unwrap_or_else(|errors| panic!("{errors}"))
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

/// The text in every supported encoding and line-ending style.
fn encodings(text: &str) -> Vec<Vec<u8>> {
    let crlf = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{crlf}");
    vec![
        crlf.into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        marked.clone().into_bytes(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        utf16(text, u16::to_le_bytes),
    ]
}

/// Mangles text as a web page or a word processor would.
fn pasted(text: &str) -> String {
    let lines = text.lines().map(|line| {
        let content = line.trim_start_matches(' ');
        let indentation = "\u{a0}".repeat(line.len() - content.len());
        let item = match content.strip_prefix("- ") {
            Some(rest) => format!("–\u{a0}{rest}"),
            None => content.to_owned(),
        };
        format!("{indentation}{item}\u{a0}\n")
    });
    let text: String = lines.collect();
    // Recognize the quotes around whole values by their neighbours.
    let begin = [": \"", "[\"", "{\"", ", \""];
    let end = ["\",", "\"}", "\"]", "\":", "\"\u{a0}"];
    let curly = |text: String, quotes: &[&str], quote: &str| {
        let one = |text: String, plain: &&str| text.replace(*plain, &plain.replace('"', quote));
        quotes.iter().fold(text, one)
    };
    curly(curly(text, &begin, "“"), &end, "”")
}

#[test]
fn a_plan_is_the_same_however_its_file_was_saved() {
    let dir = tempfile::tempdir().expect("a directory");
    for path in files("plans") {
        let text = fs::read_to_string(&path).expect("a plan");
        let plan = load(text.as_bytes(), dir.path());
        let mut variants = encodings(&text);
        variants.push(format!("```yaml\n{text}```\n").into_bytes());
        variants.push(pasted(&text).into_bytes());
        for bytes in variants {
            let again = load(&bytes, dir.path());
            let decoded = String::from_utf8_lossy(&bytes);
            assert_eq!(
                difference(&again, &plan),
                None,
                "{}\n{decoded}",
                path.display()
            );
        }
    }
}

#[test]
fn a_script_is_the_same_however_its_file_was_saved() {
    let dir = tempfile::tempdir().expect("a directory");
    let script = "# a chat\n00:01 ann: größe “hi”\n\n00:02.5 bob: 🎉 – ok\n";
    let text = "version: 1\ncluster: {servers: 3, clients: [ann, bob]}\nscript: chat.txt\n";
    let with = |bytes: &[u8]| {
        fs::write(dir.path().join("chat.txt"), bytes).expect("written");
        load(text.as_bytes(), dir.path())
    };
    let plan = with(script.as_bytes());
    assert_eq!(plan.traffic.len(), 2);
    for bytes in encodings(script) {
        assert_eq!(difference(&with(&bytes), &plan), None, "{bytes:?}");
    }
}
