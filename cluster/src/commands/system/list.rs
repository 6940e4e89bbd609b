//! `system list`: lists the built-in systems and whether they are installed.

use paxosctl_engine::system::{Description, builtins};

use super::version::version;
use crate::backend::external::missing_programs;
use crate::exit::{Exit, Failure};
use crate::output::{columns, note, print};

/// Prints each system's name, installed version and summary, and below the table the commands that install the missing
/// systems. The table wraps to the terminal; the commands do not, so that they can be copied.
pub fn list() -> Result<Exit, Failure> {
    let chat = [
        "chat",
        "built in",
        "a chat server replicated by Paxos; the default system of plans",
    ];
    let mut rows = vec![chat.map(str::to_owned).to_vec()];
    let mut hints = String::new();
    for builtin in builtins() {
        let Ok(description) = builtin.description() else {
            continue;
        };
        let status = match install_command(&description) {
            Some(command) => {
                hints += &format!("  {}: {command}\n", builtin.name);
                "not installed".to_owned()
            }
            None => installed_version(&description).unwrap_or_else(|| "installed".to_owned()),
        };
        rows.push(vec![builtin.name.to_owned(), status, description.about]);
    }
    print(&columns(&["SYSTEM", "VERSION", "DESCRIPTION"], rows))?;
    if !hints.is_empty() {
        print(&format!("\nTo install:\n{hints}"))?;
    }
    note(
        "\n`system: NAME` in a plan selects a system.\n\
         `paxosctl system show NAME > my.yaml` copies its description.",
    );
    Ok(Exit::Success)
}

fn installed_version(description: &Description) -> Option<String> {
    let program = &description.needs.first()?.program;
    let args: &[&str] = match description.name.as_str() {
        // SQLite is a library of the Python that runs the server.
        "sqlite" => &["-c", "import sqlite3; print(sqlite3.sqlite_version)"],
        // Do not query programs that a package keeps out of `PATH`: RabbitMQ's script would start a server.
        _ if program.contains('/') => return None,
        _ => &["--version"],
    };
    version(program, args)
}

/// The command that installs the missing programs; `None` if none is missing.
fn install_command(description: &Description) -> Option<String> {
    const APT_INSTALL: &str = "sudo apt-get install -y ";
    let mut commands: Vec<String> = Vec::new();
    for need in missing_programs(description) {
        let command = need
            .install
            .unwrap_or_else(|| format!("{} is missing", need.program));
        if !commands.contains(&command) {
            commands.push(command);
        }
    }
    let packages = |command: &str| Some(command.strip_prefix(APT_INSTALL)?.to_owned());
    let packages: Option<Vec<String>> = commands.iter().map(|it| packages(it)).collect();
    (!commands.is_empty()).then(|| match packages {
        Some(packages) => format!("{APT_INSTALL}{}", packages.join(" ")),
        None => commands.join(" && "),
    })
}
