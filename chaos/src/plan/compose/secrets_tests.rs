//! Tests that the secrets and variables of a Compose project are saved as references.
//!
//! The environment overrides `.env`, so the variables have a prefix that a caller's own do not have.

use super::secrets::resolve_secret;
use crate::passwords::{Sources, references};
use crate::plan::{ComposeProject, load_description};
use crate::system::UNMASKED;

const COMPOSE: &str = "
services:
  db:
    image: postgres
    command: postgres --password ${KV_DB} -x${KV_API_TOKEN}
    env_file: [db.env, {path: raw.env, format: raw}]
    environment:
      POSTGRES_USER: postgres
      POSTGRES_PASSWORD: ${KV_DB}
      URL: postgres://postgres:${KV_DB}@db/postgres
      KV_LEVEL: ${KV_LEVEL}
    secrets: [license, {source: key, target: /etc/key}]
secrets: {license: {environment: KV_LICENSE}, key: {file: key.txt}}
";

#[test]
fn secrets_are_found_in_configurations_and_split_commands() {
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path();
    let compose = "services: {db: {image: redis, command: 'db ${KV_A_PASSWORD} ${KV_B_PASSWORD} --auth x-${KV_UNSET:-${KV_C}}', \
                       volumes: ['./r.conf:/r.conf'], configs: [c]}}\nconfigs: {c: {content: 'MasterAuth x-${KV_D}'}}";
    for (name, text) in [
        ("compose.yml", compose),
        (
            "db.yaml",
            "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]",
        ),
        (
            ".env",
            "KV_A_PASSWORD='hidden1 hidden2'\nKV_B_PASSWORD='hidden\\3'\nKV_C=hidden4\nKV_D=hidden5",
        ),
        ("r.conf", "# requirepass example\nrequirepass hidden6"),
    ] {
        std::fs::write(here.join(name), text).expect("written");
    }
    let system = load_description(&here.join("db.yaml")).expect("it is valid");
    let saved = serde_json::to_string(&system).expect("JSON");
    assert!(!saved.contains("hidden"), "{saved}");
    let mut passwords = crate::passwords::Passwords::new();
    passwords.add(&system, &|reference| resolve_secret(reference, here));
    let masked = passwords.mask("hidden1 hidden2 hidden3 hidden4 hidden5 hidden6 example");
    assert_eq!(masked, "******* ".repeat(6) + "example");
}

#[test]
fn origin_decides_what_becomes_a_reference() {
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path();
    let compose = "
services:
  db:
    image: redis:${KV_TAG}
    command: db --threads ${KV_COUNT} --retries 3 --hook=${KV_HOOK} ${KV_OPTIONS}
    env_file: db.env
    environment: {KV_INHERITED: , RENAMED: 'x-${KV_LICENSE}', KV_ZONE: UTC, MODE: '${KV_UNSET:-info}', LOG: '${KV_LEVEL}', URL: 'db://a:literal@${KV_HOST}/'}
    configs: [c]
configs: {c: {content: 'license ${KV_LICENSE}'}}";
    let variables = "KV_TAG=7\nKV_COUNT=3\nKV_HOOK=https://h/hidden1\nKV_OPTIONS='-a hidden2'\nKV_INHERITED=hidden3\nKV_LICENSE=hidden4\n\
                         KV_ZONE=UTC\nKV_LEVEL=info\nKV_HOST=hidden5\nKV_INNER=hidden7";
    let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]";
    for (name, text) in [
        ("compose.yml", compose),
        ("db.yaml", description),
        (".env", variables),
        ("db.env", "FROM_FILE=hidden6\nDERIVED=x-${KV_INNER}"),
    ] {
        std::fs::write(here.join(name), text).expect("written");
    }
    let system = load_description(&here.join("db.yaml")).expect("it is valid");
    let saved = serde_json::to_string(&system).expect("JSON");
    assert!(
        !saved.contains("hidden") && saved.contains("redis:7"),
        "{saved}"
    );
    let spec = system.server_spec("s1");
    let short = |text: &str| text.replace("secret:unmasked:", "").replace("@.env", "");
    assert_eq!(
        short(&spec.start[0].command.0.join(" ")),
        "db --threads {KV_COUNT} --retries 3 --hook={KV_HOOK} {1:KV_OPTIONS} {2:KV_OPTIONS}"
    );
    let values = ["RENAMED", "KV_ZONE", "MODE", "LOG"].map(|name| short(&spec.env[name]));
    assert_eq!(values, ["x-{KV_LICENSE}", "UTC", "info", "{KV_LEVEL}"]);
    let mut passwords = crate::passwords::Passwords::new();
    passwords.add(&system, &|reference| resolve_secret(reference, here));
    assert_eq!(
        passwords.mask("3 info hidden4 literal"),
        "3 info hidden4 *******"
    );
}

#[test]
fn secrets_become_references_to_their_sources() {
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path();
    let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: postgres}\n\
                           workloads: [set]\nclaims: durable";
    for (name, text) in [
        ("compose.yml", COMPOSE),
        ("db.yaml", description),
        (
            ".env",
            "KV_DB=postgres\nKV_API_TOKEN=hidden{1}\nKV_LICENSE=hidden-2\nKV_LEVEL=debug",
        ),
        (
            "db.env",
            "KV_A_PASSWORD='hidden3 three'\nDERIVED=x${KV_API_TOKEN}",
        ),
        ("raw.env", "KV_B_PASSWORD=hidden4$four"),
        ("key.txt", "hidden-5\n"),
    ] {
        std::fs::write(here.join(name), text).expect("written");
    }
    let system = load_description(&here.join("db.yaml")).expect("it is valid");
    let saved = serde_json::to_string(&system).expect("JSON");
    assert!(!saved.contains("hidden"), "{saved}");
    let spec = system.server_spec("s1");
    assert_eq!(
        spec.start[0].command.0.join(" "),
        "postgres --password {secret:KV_DB@.env} -x{secret:KV_API_TOKEN@.env}"
    );
    assert_eq!(
        spec.env["URL"],
        "postgres://postgres:{secret:KV_DB@.env}@db/postgres"
    );
    assert_eq!(
        [&spec.env["POSTGRES_USER"], &spec.env["KV_LEVEL"]],
        ["postgres", "{secret:unmasked:KV_LEVEL@.env}"]
    );
    let references = Sources::of(&system).references;
    let values = references
        .iter()
        .filter_map(|reference| resolve_secret(reference, here));
    assert_eq!(
        Vec::from_iter(values).join(","),
        "hidden-5,hidden{1},hidden3 three,hidden4$four,postgres,hidden-2"
    );

    let project = ComposeProject {
        files: vec![here.join("compose.yml")],
        ..ComposeProject::default()
    };
    let (scaffold, _) = project.scaffold(None).expect("it is valid");
    assert!(scaffold.description.contains("password: \"{secret:KV_DB@"));

    let composite = COMPOSE.replace("PASSWORD: ${KV_DB}", "PASSWORD: x-${KV_LICENSE}");
    std::fs::write(here.join("compose.yml"), composite).expect("written");
    let (scaffold, _) = project.scaffold(None).expect("it is valid");
    assert!(
        scaffold
            .description
            .contains("password: \"x-{secret:KV_LICENSE@")
    );
}

#[test]
fn a_variable_is_a_reference_wherever_it_is_interpolated() {
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path();
    let compose = "
services:
  db:
    image: redis
    command: db -p${KV_DB_PASSWORD} --pin id${KV_PIN} --memory ${KV_MEMORY}${KV_UNIT:-mb} -x${KV_UNSET:-${KV_PIN}}${KV_DB_PASSWORD}
    env_file: db.env
    environment: {KV_LINE: '${KV_LINE}'}
    configs: [c]
configs: {c: {environment: KV_LICENSE}}";
    let variables = "KV_DB_PASSWORD=zq1\nKV_PIN=zq2\nKV_MEMORY=zq3\nKV_LICENSE=zq-license\nKV_TEAM=T1\n\
                     KV_API_KEY=zq-api-key\nKV_LINE=zq-head-${KV_API_KEY}-zq-tail";
    let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]";
    for (name, text) in [
        ("compose.yml", compose),
        ("db.yaml", description),
        (".env", variables),
        ("db.env", "KV_HOOK=https://h/${KV_TEAM}/zq-hook"),
    ] {
        std::fs::write(here.join(name), text).expect("written");
    }
    let system = load_description(&here.join("db.yaml")).expect("it is valid");
    let saved = serde_json::to_string(&system).expect("JSON");
    assert!(!saved.contains("zq"), "{saved}");
    let spec = system.server_spec("s1");
    let expand = |template: &str| {
        references(template).fold(template.replace(UNMASKED, ""), |text, it| {
            let value = resolve_secret(it, here).expect("it is set");
            text.replace(&format!("{{secret:{it}}}"), &value)
        })
    };
    assert_eq!(
        expand(&spec.start[0].command.0.join(" ")),
        "db -pzq1 --pin idzq2 --memory zq3mb -xzq2zq1"
    );
    assert_eq!(expand(&spec.env["KV_HOOK"]), "https://h/T1/zq-hook");
    assert_eq!(expand(&spec.env["KV_LINE"]), "zq-head-zq-api-key-zq-tail");
    let mut passwords = crate::passwords::Passwords::new();
    passwords.add(&system, &|reference| resolve_secret(reference, here));
    assert_eq!(passwords.mask("zq-head zq-api-key"), "zq-head **********");
    let overridden = |it: &str| (it == "KV_API_KEY").then(|| "another-key".to_owned());
    passwords.add(&system, &overridden);
    assert_eq!(passwords.mask("another-key"), "***********");
}
