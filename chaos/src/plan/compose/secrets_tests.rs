//! Tests that the secrets and variables of a Compose project are saved as references.

use super::secrets::resolve_secret;
use crate::passwords::{Sources, references};
use crate::plan::{ComposeProject, load_description};
use crate::system::UNMASKED;

const COMPOSE: &str = "
services:
  db:
    image: postgres
    command: postgres --password ${DB} -x${API_TOKEN}
    env_file: [db.env, {path: raw.env, format: raw}]
    environment:
      POSTGRES_USER: postgres
      POSTGRES_PASSWORD: ${DB}
      URL: postgres://postgres:${DB}@db/postgres
      LEVEL: ${LEVEL}
    secrets: [license, {source: key, target: /etc/key}]
secrets: {license: {environment: LICENSE}, key: {file: key.txt}}
";

#[test]
fn secrets_are_found_in_configurations_and_split_commands() {
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path();
    let compose = "services: {db: {image: redis, command: 'db ${A_PASSWORD} ${B_PASSWORD} --auth x-${UNSET:-${C}}', \
                       volumes: ['./r.conf:/r.conf'], configs: [c]}}\nconfigs: {c: {content: 'MasterAuth x-${D}'}}";
    for (name, text) in [
        ("compose.yml", compose),
        (
            "db.yaml",
            "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]",
        ),
        (
            ".env",
            "A_PASSWORD='hidden1 hidden2'\nB_PASSWORD='hidden\\3'\nC=hidden4\nD=hidden5",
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
    image: redis:${TAG}
    command: db --threads ${COUNT} --retries 3 --hook=${HOOK} ${OPTIONS}
    env_file: db.env
    environment: {INHERITED: , RENAMED: 'x-${LICENSE}', ZONE: UTC, MODE: '${UNSET:-info}', LOG: '${LEVEL}', URL: 'db://a:literal@${HOST}/'}
    configs: [c]
configs: {c: {content: 'license ${LICENSE}'}}";
    let variables = "TAG=7\nCOUNT=3\nHOOK=https://h/hidden1\nOPTIONS='-a hidden2'\nINHERITED=hidden3\nLICENSE=hidden4\n\
                         ZONE=UTC\nLEVEL=info\nHOST=hidden5\nINNER=hidden7";
    let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]";
    for (name, text) in [
        ("compose.yml", compose),
        ("db.yaml", description),
        (".env", variables),
        ("db.env", "FROM_FILE=hidden6\nDERIVED=x-${INNER}"),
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
        "db --threads {COUNT} --retries 3 --hook={HOOK} {1:OPTIONS} {2:OPTIONS}"
    );
    let values = ["RENAMED", "ZONE", "MODE", "LOG"].map(|name| short(&spec.env[name]));
    assert_eq!(values, ["x-{LICENSE}", "UTC", "info", "{LEVEL}"]);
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
            "DB=postgres\nAPI_TOKEN=hidden{1}\nLICENSE=hidden-2\nLEVEL=debug",
        ),
        (
            "db.env",
            "A_PASSWORD='hidden3 three'\nDERIVED=x${API_TOKEN}",
        ),
        ("raw.env", "B_PASSWORD=hidden4$four"),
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
        "postgres --password {secret:DB@.env} -x{secret:API_TOKEN@.env}"
    );
    assert_eq!(
        spec.env["URL"],
        "postgres://postgres:{secret:DB@.env}@db/postgres"
    );
    assert_eq!(
        [&spec.env["POSTGRES_USER"], &spec.env["LEVEL"]],
        ["postgres", "{secret:unmasked:LEVEL@.env}"]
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
    assert!(scaffold.description.contains("password: \"{secret:DB@"));

    let composite = COMPOSE.replace("PASSWORD: ${DB}", "PASSWORD: x-${LICENSE}");
    std::fs::write(here.join("compose.yml"), composite).expect("written");
    let (scaffold, _) = project.scaffold(None).expect("it is valid");
    assert!(
        scaffold
            .description
            .contains("password: \"x-{secret:LICENSE@")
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
    command: db -p${DB_PASSWORD} --pin id${PIN} --memory ${MEMORY}${UNIT:-mb} -x${UNSET:-${PIN}}${DB_PASSWORD}
    env_file: db.env
    environment: {LINE: '${LINE}'}
    configs: [c]
configs: {c: {environment: LICENSE}}";
    let variables = "DB_PASSWORD=zq1\nPIN=zq2\nMEMORY=zq3\nLICENSE=zq-license\nTEAM=T1\n\
                     API_KEY=zq-api-key\nLINE=zq-head-${API_KEY}-zq-tail";
    let description = "version: 1\ncompose: compose.yml\nservers: [db]\nclients: {speaks: redis}\nworkloads: [set]";
    for (name, text) in [
        ("compose.yml", compose),
        ("db.yaml", description),
        (".env", variables),
        ("db.env", "HOOK=https://h/${TEAM}/zq-hook"),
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
    assert_eq!(expand(&spec.env["HOOK"]), "https://h/T1/zq-hook");
    assert_eq!(expand(&spec.env["LINE"]), "zq-head-zq-api-key-zq-tail");
    let mut passwords = crate::passwords::Passwords::new();
    passwords.add(&system, &|reference| resolve_secret(reference, here));
    assert_eq!(passwords.mask("zq-head zq-api-key"), "zq-head **********");
    let overridden = |it: &str| (it == "API_KEY").then(|| "another-key".to_owned());
    passwords.add(&system, &overridden);
    assert_eq!(passwords.mask("another-key"), "***********");
}
