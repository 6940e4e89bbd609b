//! Tests that plans and scripts parse the same in every supported encoding, and that the confusable characters of word
//! processors and web pages never change a plan silently.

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
        marked.clone().into_bytes(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
    ]
}

/// The text as web pages and word processors mangle it, in one way each.
fn pasted(text: &str) -> [String; 5] {
    [
        format!("```yaml\n{text}```\n"),
        text.replace("\n  ", "\n\u{a0}\u{a0}"),
        text.replace('\n', "\u{a0}\n"),
        text.replace("  - ", "  – "),
        text.replace(": \"", ": “").replace("\"}", "”}"),
    ]
}

#[test]
fn a_plan_is_the_same_however_its_file_was_saved() {
    let dir = tempfile::tempdir().expect("a directory");
    for path in files("plans") {
        let text = fs::read_to_string(&path).expect("a plan");
        let plan = load(text.as_bytes(), dir.path());
        for bytes in encodings(&text) {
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
fn a_pasted_plan_is_refused_or_unchanged() {
    for path in files("plans") {
        let text = fs::read_to_string(&path).expect("a plan");
        let plan = plan::parse(&path, &text).expect("a valid plan");
        for mangled in pasted(&text) {
            if let Ok(again) = plan::parse(&path, &mangled) {
                assert_eq!(difference(&again, &plan), None, "{mangled}");
            }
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
