use proptest::prelude::*;

use super::*;
use crate::plan::parse_description;
use crate::system::builtins;

fn mask(password: &str, text: &str) -> String {
    let mut passwords = Passwords::new();
    passwords.insert(password);
    passwords.mask(text)
}

#[test]
fn long_passwords_are_masked_anywhere_and_short_ones_as_words() {
    let mut passwords = Passwords::new();
    for password in ["pw", "secret", "secret-2", "it's", " "] {
        passwords.insert(password);
    }
    assert_eq!(
        passwords.mask("pw: mysql -psecret upward secret-2 'it''s'"),
        "**: mysql -p****** upward ******** '*****'"
    );
    assert_eq!(
        passwords.mask("\x1b[1mpw\x1b[0m u%3Apw%40h a\\npw %41pw"),
        "\x1b[1m**\x1b[0m u%3A**%40h a\\n** %41pw"
    );
}

#[test]
fn escaped_forms_are_masked() {
    for (password, form) in [
        ("a/b\"c\\d", r#"a\/b\"c\\d"#),
        ("a\"b<cd", r#"a\\\"b\\u003ccd"#),
        ("é😀x", r"\u00e9\ud83d\ude00x"),
        ("é😀x", r"\xe9\U0001f600x"),
        ("éab€", r"\303\251ab\u{20ac}"),
        ("p@s/s w%41", "p%40s/s+w%41"),
        ("p@s\"s", "p%2540s%5c%22s"),
        ("<a&'b\"", "&lt;a&amp;amp;&#x27;b&#34;"),
        ("it's $x", r"it'\''s\ \$x"),
        ("it's $x", r#"it'"'"'s $x"#),
        ("hunter2", r"hun\u001b[1;31mter\u{1b}[0m2"),
        ("hunter2", "68756E74657232"),
    ] {
        let masked = format!("is {}.", "*".repeat(form.len()));
        assert_eq!(mask(password, &format!("is {form}.")), masked, "{form}");
    }
}

#[test]
fn wrapped_and_truncated_passwords_are_masked() {
    for (text, masked) in [
        ("correct\n horse-bat\r\ntery", "*******\n**********\r\n****"),
        ("cor\x1b[mrect horse-battery", "***\x1b[m******************"),
        ("is correct horse", "is *************"),
        ("| horse-battery|", "|**************|"),
        ("corre... corr … ttery", "*****... **** … *****"),
        ("a correct battery", "a correct battery"),
    ] {
        assert_eq!(mask("correct horse-battery", text), masked);
    }
}

#[test]
fn base64_is_masked_at_every_offset() {
    for user in ["a", "an", "ann"] {
        let masked = mask(
            "hunter2",
            &STANDARD_NO_PAD.encode(format!("{user}:hunter2")),
        );
        assert!(masked.ends_with("*********"), "{masked}");
    }
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn any_mixture_of_escapes_is_masked(chars in prop::collection::vec(("[!-~é€😀]", 0..5), 1..20)) {
        let escape = |(ch, kind): &(String, i32)| -> String {
            match kind {
                0 => ch.bytes().map(|it| format!("%{it:02X}")).collect(),
                1 => ch.encode_utf16().map(|it| format!("\\u{it:04x}")).collect(),
                2 => ch.chars().map(|it| format!("&#{};", u32::from(it))).collect(),
                _ => ch.clone(),
            }
        };
        let password: String = chars.iter().map(|(ch, _)| ch.as_str()).collect();
        let form: String = chars.iter().map(escape).collect();
        prop_assert_eq!(mask(&password, &form), "*".repeat(form.len()));
    }
}

#[test]
fn passwords_are_found_in_options_assignments_and_urls() {
    let script = "kv --requirepass 'a=b c' --port 1 --password=c --masterauth $X; \
                  PGPASSWORD=d psql pg://u:e%40@h:1/db http://h:80/a@b";
    assert_eq!(passwords_in(script), ["a=b c", "c", "d", "e%40", "e@"]);
}

#[test]
fn every_part_of_a_description_is_searched() {
    let text = r#"
version: 1
servers:
  prepare: "init --password 'one two'"
  start: "kv {secret:A} {secret:DIR}"
  files: {kv.conf: "auth {secret:B}"}
  env: {API_KEY: key-4711, TLS_KEY: /etc/kv.pem, ALLOW_EMPTY_PASSWORD: "yes"}
  ready: {tcp: 1}
do: {rotate: "rotate {secret:C}"}
clients: {speaks: redis, user: ann, password: pw, env: {X: "x{secret:D}"}}
workloads: [set]
claims: durable
"#;
    let system = parse_description("kv.yaml".as_ref(), text).expect("it is valid");
    let mut passwords = Passwords::new();
    passwords.add(&system, &|name| Some(name.replace("DIR", "/proc")));
    let found = Vec::from_iter(&passwords.plain);
    assert_eq!(found, ["A", "B", "C", "D", "key-4711", "one two", "pw"]);
    assert_eq!(passwords.mask("Basic YW5uOnB3"), "Basic ********");
}

#[test]
fn errors_do_not_quote_passwords() {
    assert_eq!(mask_source_line("API_KEY=\"no quoté"), "API_KEY=\"********");
    let references = r#"{password: "{secret:P}", A_PASS: ${A_PASS:?unset}}"#;
    assert_eq!(mask_source_line(references), references);
    let text = "version: 1\nsystem: {use: redis, password: hunter2, typo: 1}";
    let errors = crate::plan::parse("plan.yaml".as_ref(), text).expect_err("a typo");
    assert!(
        errors.to_string().contains("password: *******, typo"),
        "{errors}"
    );
}

#[test]
fn a_forged_response_can_have_literal_passwords() {
    let keys =
        r#"headers: {X-Api-Key: abcd1234, Retry-After: 1}, body: '{"access_token": "efgh5678"}'"#;
    for fault in [
        format!("at: 1s, for: 1s, respond: {{to: s1, {keys}}}"),
        format!("when: {{request: {{to: s1}}}}, respond: {{call: call(), {keys}}}"),
    ] {
        let traffic = "traffic: [{at: 0s, for: 3s, load: {clients: 1, rate: 5/s}}]";
        let text = format!(
            "version: 1\nsystem: etcd\ncluster: {{servers: 1}}\n{traffic}\nfaults: [{{{fault}}}]"
        );
        let plan = crate::plan::parse("plan.yaml".as_ref(), &text).expect("it is valid");
        let masked = plan.literal_passwords().mask("abcd1234 1 efgh5678");
        assert_eq!(masked, "******** 1 ********");
    }
}

#[test]
fn built_in_systems_have_no_passwords() {
    for system in builtins() {
        let found = literal_passwords(&system.description().expect("it is valid"));
        assert_eq!(found, BTreeSet::new(), "{}", system.name);
    }
}

#[test]
fn passwords_are_found_in_data() {
    let mut passwords = Passwords::new();
    for password in ["p@ss/word", "pw", "#!?$%"] {
        passwords.insert(password);
    }
    let encoded = STANDARD_NO_PAD.encode("u:p@ss/word");
    for (text, is_long) in [
        ("p@ss/word", true),
        ("p%40ss%2Fword", true),
        ("p@ss\\/word", true),
        ("704073732f776f7264", true),
        (&encoded, true),
        ("#!?$%", true),
        ("pw", false),
    ] {
        let data = [&[0xff; 500], text.as_bytes(), &[0; 500]].concat();
        assert!(passwords.occurs_in(&data, true), "{text}");
        assert_eq!(passwords.occurs_in(&data, false), is_long, "{text}");
    }
    passwords.insert("8letters");
    for offset in 0..20 {
        let data = format!("{}8letters", "-".repeat(offset));
        assert!(passwords.occurs_in(data.as_bytes(), false), "{offset}");
    }
    assert!(!passwords.occurs_in(b"a word, upward", true));
}
