//! Tests of the interplay of files, tags and variables, and of the limits. `tests/containers/compose_differential.rs` compares
//! random combinations with Compose itself.

use super::project_tests::{import, project, variables};
use crate::system::{Description, MountMode, ServerSpec};

/// Imports `a.yml`, and then `b.yml` if there is such a file. The server is the service `kv`.
fn load(files: &[(&str, &str)]) -> Result<(Description, String), String> {
    let has_layer = files.iter().any(|(name, _)| *name == "b.yml");
    let listed = if has_layer { "[a.yml, b.yml]" } else { "a.yml" };
    import(&project(files), &format!("compose: {listed}\nservers: kv"))
}

fn server(files: &[(&str, &str)]) -> ServerSpec {
    load(files).unwrap().0.server_spec("s1")
}

#[track_caller]
fn assert_refused(files: &[(&str, &str)], message: &str) {
    let errors = load(files).map(drop).unwrap_err();
    assert!(errors.contains(message), "{errors}");
}

fn numbered(count: usize, line: impl Fn(usize) -> String) -> String {
    (0..count).map(line).collect()
}

#[test]
fn all_files_see_one_project_name() {
    let kv = server(&[
        (
            "a.yml",
            "name: old\ninclude: [d/c.yml]\nservices: {kv: {environment: [A=$COMPOSE_PROJECT_NAME]}}",
        ),
        ("b.yml", "name: My.Shop\nservices: {kv: {env_file: kv.env}}"),
        ("kv.env", "B=$COMPOSE_PROJECT_NAME"),
        (
            "d/c.yml",
            "name: inner\nservices: {kv: {image: kv, environment: [C=$COMPOSE_PROJECT_NAME]}}",
        ),
    ]);
    assert_eq!(variables(&kv), ["A=myshop", "B=myshop", "C=myshop"]);
}

#[test]
fn tags_apply_to_the_extended_service_and_to_earlier_files() {
    let layer = "services:
  base: {image: kv, environment: [B=1]}
  kv: {extends: base, environment: !override {C: 010}, depends_on: {db: !reset null}}";
    let kv = server(&[
        (
            "a.yml",
            "services: {kv: {environment: [A=1], depends_on: [db]}, db: {image: db}}",
        ),
        ("b.yml", layer),
    ]);
    assert_eq!(variables(&kv), ["C=8"]);
    assert!(kv.waits_for.is_empty());
}

#[test]
fn includes_are_merged_before_extends_and_the_first_wins() {
    let kv = server(&[
        (
            "a.yml",
            "include: [l.yml, r.yml]\nservices: {kv: {extends: db}}",
        ),
        ("l.yml", "include: [c.yml]\nservices: {db: {user: left}}"),
        ("r.yml", "include: [c.yml]\nservices: {db: {user: right}}"),
        (
            "c.yml",
            "services: {db: {image: db, post_start: [{command: init}]}}",
        ),
    ]);
    assert_eq!(kv.container.user.as_deref(), Some("left"));
    assert_eq!(kv.options.post_start.len(), 1);
}

#[test]
fn reset_does_not_hide_a_merge_key() {
    let compose = "x-a: &a {image: kv, user: me}\nservices: {kv: {<<: *a, user: !reset null}}";
    assert_eq!(
        server(&[("a.yml", compose)]).container.user.as_deref(),
        Some("me")
    );
}

#[test]
fn files_in_different_directories_share_a_bind_mount() {
    let kv = server(&[
        (
            "a.yml",
            "include: [d/c.yml]\nservices: {kv: {image: kv, volumes: ['./certs:/in']}}",
        ),
        (
            "d/c.yml",
            "services: {init: {image: init, volumes: ['../certs:/out']}}",
        ),
    ]);
    assert_eq!(kv.container.mounts["/in"].mode, MountMode::Shared);
}

#[test]
fn env_file_sees_the_project_then_the_service_then_earlier_lines() {
    let (system, notes) = load(&[
        (
            "a.yml",
            "services: {kv: {image: kv, env_file: [one, two], environment: [KV_P=own, KV_S=own]}}",
        ),
        (".env", "KV_P=project"),
        ("one", "KV_F=one\nKV_S=one"),
        ("two", "KV_F=two\nALL=$KV_P $KV_S $KV_F$KV_UNSET"),
    ])
    .unwrap();
    assert_eq!(system.server_spec("s1").env["ALL"], "project own two");
    assert!(notes.ends_with("become empty: KV_UNSET"), "{notes}");
}

#[test]
fn missing_file_of_a_secret_or_config_is_an_error_if_it_is_used() {
    for key in ["secrets", "configs"] {
        let compose =
            format!("services: {{kv: {{image: kv, {key}: [s]}}}}\n{key}: {{s: {{file: token}}}}");
        assert_refused(&[("a.yml", &compose)], "token does not exist");
        server(&[("a.yml", &compose.replace("[s]", "[]"))]);
    }
}

#[test]
#[ignore = "slow: full tier"]
fn costly_every_kind_of_copy_counts_towards_the_size_limit() {
    const LIMIT: &str = "more than the limit of 32 MiB";
    let doubling = numbered(60, |n| format!("KV_{}=x$KV_{n}$KV_{n}\n", n + 1));
    let compose = "services: {kv: {image: kv, env_file: kv.env}}";
    for name in [".env", "kv.env"] {
        assert_refused(&[("a.yml", compose), (name, &doubling)], LIMIT);
    }
    let aliases = format!(
        "x-a: &a {}\nx-b: [{}]",
        "x".repeat(100_000),
        "*a,".repeat(400)
    );
    assert_refused(&[("a.yml", &aliases)], LIMIT);

    // KV_20 has 1 MiB.
    let dotenv: String = doubling.split_inclusive('\n').take(20).collect();
    let large = "services:\n  kv: {image: kv, environment: [A=$KV_20]}\n";
    let targets = numbered(40, |n| format!("{{source: c, target: /{n}}},"));
    for compose in [
        large.replace("$KV_20", &"$KV_20".repeat(40)),
        large.replace("image", "scale: 40, image"),
        large.to_owned() + &numbered(40, |n| format!("  k{n}: {{extends: kv}}\n")),
        format!("include: [{}]", "c.yml,".repeat(40)),
        format!(
            "services: {{kv: {{image: kv, configs: [{targets}]}}}}\nconfigs: {{c: {{content: $KV_20}}}}"
        ),
    ] {
        assert_refused(
            &[("a.yml", &compose), ("c.yml", large), (".env", &dotenv)],
            LIMIT,
        );
    }
}

#[test]
fn counts_and_depths_are_limited() {
    let chain = |count| {
        "services:\n".to_owned()
            + &numbered(count, |n| format!("  k{n}: {{extends: k{}}}\n", n + 1))
    };
    assert_refused(
        &[("a.yml", &chain(2000))],
        "2000 services, and the limit is 1000",
    );
    assert_refused(
        &[("a.yml", &chain(40))],
        "`extends` is nested deeper than the limit of 32",
    );
    let mounts = format!(
        "services: {{kv: {{tmpfs: [{}]}}}}",
        numbered(5001, |n| format!("/{n},"))
    );
    assert_refused(&[("a.yml", &mounts)], "limit of 5000 items in `tmpfs`");

    let links =
        Vec::from_iter((0..40).map(|n| (format!("c{n}"), format!("include: [c{}]", n + 1))));
    let mut files = vec![("a.yml", "include: [c0]")];
    files.extend(links.iter().map(|(name, text)| (&**name, &**text)));
    assert_refused(&files, "`include` is nested deeper than the limit of 32");
}
