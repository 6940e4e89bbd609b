//! `system new`: writes starter files for a new system description.

use std::io::Write;
use std::path::Path;

use paxosctl_engine::plan::{ComposeProject, shell_path};
use paxosctl_text::sanitize;

use crate::exit::{Exit, Failure};
use crate::images::services::print_note;
use crate::output::{note, print};

macro_rules! own {
    ($($name:literal)+) => {
        &[$(($name, include_str!(concat!("../../../../plans/own/", $name)))),+]
    };
}

/// A complete small external system, from server to plans: `plans/own/`.
pub const WORKED_EXAMPLE: &[(&str, &str)] =
    own!["kv.py" "client.py" "kv.yaml" "cut-off.yaml" "cut-off-mended.yaml"];

/// A thin wrapper around a storage library, and its description.
const STORE_EXAMPLE: &[(&str, &str)] = own!["store.py" "store.yaml"];

/// A service on PostgreSQL with its scripts, as in docs/application.md.
const APP_EXAMPLE: &[(&str, &str)] = own![
    "shop.py" "carrier.py" "order.sh" "charged-once.sh" "shipped.sh" "shop.yaml" "shop-busy.yaml"
];

fn check_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.is_empty() || name.starts_with('-') || !name.chars().all(is_allowed) {
        return Err(Failure::Usage(format!(
            "invalid system name `{}`: use letters, digits, `-` and `_`",
            sanitize(name)
        )));
    }
    Ok(())
}

/// Writes a commented description of this name.
pub fn new(name: &str) -> Result<Exit, Failure> {
    check_name(name)?;
    let file = format!("{name}.yaml");
    write_all(&[(&file, &description(name))])?;
    note(&format!(
        "\nEdit its start command and its client. Then `paxosctl system check --try {file}` runs a smoke test.",
        file = shell_path(&file)
    ));
    Ok(Exit::Success)
}

/// Writes a description of a Compose file, and a plan for it.
pub fn from_compose(project: &ComposeProject, name: Option<&str>) -> Result<Exit, Failure> {
    name.map(check_name).transpose()?;
    let scaffold = project.scaffold(name);
    let (scaffold, notes) = scaffold.map_err(Failure::invalid_plan)?;
    notes.iter().for_each(|text| print_note(text));
    let (file, plan) = (
        format!("{}.yaml", scaffold.name),
        format!("{}-kill.yaml", scaffold.name),
    );
    write_all(&[(&file, &scaffold.description), (&plan, &scaffold.plan)])?;
    note(&format!(
        "\nReview the servers and the client in {file}. `paxosctl system check --try {file}` runs a smoke test, and \
         `paxosctl run {plan}` kills a server under load.",
        file = shell_path(&file),
        plan = shell_path(&plan)
    ));
    Ok(Exit::Success)
}

/// The template with the keys that most systems need, under this name.
fn description(name: &str) -> String {
    include_str!("template.yaml").replace("\nname: kv\n", &format!("\nname: {name}\n"))
}

/// Writes the worked example.
pub fn worked_example() -> Result<Exit, Failure> {
    write_all(WORKED_EXAMPLE)?;
    note(
        "\n`paxosctl system check --try kv.yaml` runs a smoke test. `paxosctl run cut-off.yaml` loses \
         writes in a partition, and `paxosctl run cut-off-mended.yaml` tests the fixed server.",
    );
    Ok(Exit::Success)
}

/// Writes the example that wraps a library.
pub fn store_example() -> Result<Exit, Failure> {
    write_all(STORE_EXAMPLE)?;
    note(
        "\nCall your library from store.py. `paxosctl system check --try store.yaml` runs a smoke test, and \
         `paxosctl crash store.yaml` checks recovery from power loss.",
    );
    Ok(Exit::Success)
}

/// Writes the example that tests a service with scripts.
pub fn app_example() -> Result<Exit, Failure> {
    write_all(APP_EXAMPLE)?;
    note(
        "\nName your own service and scripts in shop.yaml. `paxosctl system check --try shop.yaml` runs a smoke test, and \
         `paxosctl explore shop.yaml` searches for bugs.",
    );
    Ok(Exit::Success)
}

/// Creates the files in the current directory. Writes none if any exists.
fn write_all(files: &[(&str, &str)]) -> Result<(), Failure> {
    if let Some((name, _)) = files.iter().find(|(name, _)| Path::new(name).exists()) {
        return Err(Failure::Usage(format!(
            "{name} already exists; nothing was written"
        )));
    }
    for (name, text) in files {
        let write = || {
            let mut file = std::fs::File::create_new(name)?;
            file.write_all(text.as_bytes())
        };
        write().map_err(|error| Failure::file("write", Path::new(name), error))?;
        print(&format!("{name}\n"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxosctl_engine::plan::parse_description;

    #[test]
    fn new_description_is_valid_and_has_its_name() {
        let text = description("my-kv");
        let read = parse_description(Path::new("my-kv.yaml"), &text);
        let read = read.unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!(read.name, "my-kv");
    }
}
