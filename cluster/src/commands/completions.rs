//! `completions`: generates a shell completion script.

use clap::CommandFactory;
use clap_complete::Shell;

use crate::cli::Cli;
use crate::exit::{Exit, Failure};
use crate::output::print;
use crate::plans::BUILT_IN;

pub fn completions(shell: Shell) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "paxosctl", &mut script);
    let script = String::from_utf8_lossy(&script);
    let names: Vec<&str> = BUILT_IN.iter().map(|plan| plan.name).collect();
    let names = names.join(" ");
    print(&match shell {
        Shell::Zsh => zsh_with_files(&script, &names),
        Shell::Fish => script.into_owned() + &fish_names(&names),
        // bash falls back to file names by itself.
        _ => script.into_owned(),
    })?;
    Ok(Exit::Success)
}

/// Adds file completion for plans, because zsh offers only the fixed values of an argument that has them.
fn zsh_with_files(script: &str, names: &str) -> String {
    let either = format!(
        "_paxosctl_plans() {{\n    _alternative 'plans:built-in plan:({names})' \
         'files:file:_files'\n}}\n\n_paxosctl() {{"
    );
    let only_names = format!(":({names})");
    let lines = script.lines().map(|line| {
        let is_plan = ["plan -- ", "plans -- "].iter().any(|id| line.contains(id));
        match is_plan {
            true => line.replace(&only_names, ":_paxosctl_plans"),
            false => line.to_owned(),
        }
    });
    let lines: Vec<String> = lines.collect();
    (lines.join("\n") + "\n").replacen("_paxosctl() {", &either, 1)
}

/// Completes plan names in fish, for which `clap_complete` omits positional arguments.
fn fish_names(names: &str) -> String {
    const USING: &str = "__fish_paxosctl_using_subcommand";
    format!(
        "complete -c paxosctl -n \"{USING} run up validate explore\" -a \"{names}\"\n\
         complete -c paxosctl -n \"{USING} plan; and __fish_seen_subcommand_from show\" -f -a \
         \"{names}\"\n"
    )
}
