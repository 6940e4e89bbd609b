//! Differential test of the Compose import against `docker-compose config`, version 5.5.1, which needs no engine.
//!
//! A generated project must yield the same nodes as the single resolved file that Compose prints for it.
//! `COMPOSE_SEEDS=0..400` chooses the projects. About 3 % of them, and none of the default range, show the
//! known difference that `docs/design/containers.md` describes under "Several files".

#[path = "compose_differential/generator.rs"]
mod generator;

use std::collections::BTreeMap;

use paxosctl_engine::passwords::references;
use paxosctl_engine::plan::{parse_description, resolve_secret};
use paxosctl_engine::system::{UNMASKED, escape_braces};
use serde_json::{Value, json};

use crate::harness::{Need, require};
use crate::support::{Workdir, wait_for_exit};

/// The settings of all nodes, by paths such as `s1.env.NAME`.
fn import(workdir: &Workdir, files: &[&str]) -> Result<BTreeMap<String, Value>, String> {
    let server = generator::SERVICES[0];
    let text =
        format!("version: 1\ncompose: {files:?}\nservers: {server}\nclients: {{speaks: redis}}");
    let description = parse_description(&workdir.path().join("kv.yaml"), &text);
    let description = description.map_err(|errors| errors.to_string())?;
    let sidecars = description.sidecars.into_iter();
    let sidecars = sidecars.map(|(name, sidecar)| (name, sidecar.settings));
    let mut settings = BTreeMap::new();
    for (name, node) in description.only.into_iter().chain(sidecars) {
        flatten(name, json!(node), &mut settings);
    }
    // Compose prints the values of variables, where a description has references.
    for setting in settings.values_mut() {
        let saved = setting.to_string();
        let mut json = saved.clone();
        for reference in references(&saved) {
            let value = resolve_secret(reference, &description.here).unwrap_or_default();
            let quoted = json!(escape_braces(&value)).to_string();
            json = json.replace(
                &format!("{{secret:{UNMASKED}{reference}}}"),
                &quoted[1..quoted.len() - 1],
            );
        }
        *setting = serde_json::from_str(&json).expect("JSON");
    }
    Ok(settings)
}

fn flatten(path: String, value: Value, all: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(map) => {
            for (key, value) in map {
                flatten(format!("{path}.{key}"), value, all);
            }
        }
        value => drop(all.insert(path, value)),
    }
}

/// The differences for one project, or the error with which Compose rejects it.
fn compare(seed: u64) -> Result<Vec<String>, String> {
    let workdir = Workdir::new();
    let files = generator::write_project(&workdir, seed);
    let line = format!(
        "cd main && docker-compose -f ../{} config --format json",
        files.join(" -f ../")
    );
    let output = wait_for_exit(workdir.shell(&line).spawn().expect("a shell"));
    if output.code() != 0 {
        return Err(output.stderr.lines().last().unwrap_or_default().to_owned());
    }
    workdir.write_file("resolved.json", &output.stdout);
    let (ours, theirs) = match (
        import(&workdir, &files),
        import(&workdir, &["resolved.json"]),
    ) {
        (Ok(ours), Ok(theirs)) => (ours, theirs),
        (Err(errors), _) | (_, Err(errors)) => return Ok(vec![errors]),
    };
    let paths = ours
        .keys()
        .chain(theirs.keys().filter(|path| !ours.contains_key(*path)));
    let differences = paths.filter_map(|path| {
        let (ours, theirs) = (json!(ours.get(path)), json!(theirs.get(path)));
        (ours != theirs).then(|| format!("{path} is {ours}, but {theirs} in Compose"))
    });
    let mut differences: Vec<String> = differences.collect();
    if !differences.is_empty() {
        differences.push(format!("kept in {}: {line}", workdir.path().display()));
        std::mem::forget(workdir);
    }
    Ok(differences)
}

#[apply(slow!)]
fn generated_projects_are_read_as_by_compose() {
    require(&[Need::Optional("docker-compose")]);
    let seeds = std::env::var("COMPOSE_SEEDS").unwrap_or("0..20".to_owned());
    let seeds: [&str; 2] = seeds.split_once("..").expect("FIRST..END").into();
    let [first, end] = seeds.map(|seed| seed.parse::<u64>().expect("a seed"));
    let (mut compared, mut differences) = (0, Vec::new());
    for seed in first..end {
        match compare(seed) {
            Ok(found) => {
                compared += 1;
                differences.extend(found.iter().map(|it| format!("seed {seed}: {it}")));
            }
            Err(reason) => eprintln!("seed {seed}: Compose rejects it: {reason}"),
        }
    }
    eprintln!("compared {compared} of {} projects", end - first);
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(compared * 2 > end - first, "Compose rejects most projects");
}
