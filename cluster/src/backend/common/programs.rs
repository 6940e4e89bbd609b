//! Looks up the programs that a description runs, and reports missing ones.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{Description, RequiredProgram};
use paxosctl_sim::guest::is_simulated;

use super::installations::Installation;

/// Servers are often installed in directories that are only in root's `PATH`.
const SBIN_DIRS: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];
/// Debian keeps each version of PostgreSQL in a directory of its own: `15/bin`.
const POSTGRESQL: &str = "/usr/lib/postgresql";

/// Variables that tell an interpreter where modules are.
const MODULE_PATHS: [&str; 2] = ["PYTHONPATH", "NODE_PATH"];

/// The caller's `PATH`, followed by the directories in which packages install servers.
pub fn search_path() -> OsString {
    let path = std::env::var_os("PATH").unwrap_or_default();
    // A simulation is given the complete list, which a replay must not extend.
    if is_simulated() {
        return path;
    }
    let mut dirs: Vec<PathBuf> = std::env::split_paths(&path).collect();
    let more = SBIN_DIRS.into_iter().map(PathBuf::from);
    for dir in more.chain(newest_version(Path::new(POSTGRESQL))) {
        if !dirs.contains(&dir) {
            dirs.push(dir);
        }
    }
    bypass_wrappers(&mut dirs, Path::new(POSTGRESQL));
    // None of these has a colon.
    std::env::join_paths(dirs).unwrap_or(path)
}

/// If the PostgreSQL server comes from a directory below `versions`, moves that directory before Debian's wrappers of the client
/// programs. Each is a Perl script that takes several times as long as the program itself.
fn bypass_wrappers(dirs: &mut [PathBuf], versions: &Path) {
    let is_wrapper = |file| fs::read_link(file).is_ok_and(|target| target.ends_with("pg_wrapper"));
    let wrappers = dirs.iter().position(|dir| is_wrapper(dir.join("psql")));
    let server = (dirs.iter()).position(|dir| is_program(&dir.join("postgres")));
    if let Some((wrappers, server)) = wrappers.zip(server)
        && wrappers < server
        && dirs[server].starts_with(versions)
    {
        dirs[wrappers..=server].rotate_right(1);
    }
}

/// A command that runs outside the hosts. In a simulation it is part of the execution, so it gets none of the caller's variables.
pub fn unhosted_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    if is_simulated() {
        command
            .env_clear()
            .env("PATH", search_path())
            .env("HOME", paxosctl_sim::PRIVATE_DIR)
            // A replay would find what the run has left on the machine.
            .env("TMPDIR", paxosctl_sim::PRIVATE_DIR)
            .env("PYTHONDONTWRITEBYTECODE", "1");
    }
    command
}

/// The `bin` directory of the highest version below `dir`.
fn newest_version(dir: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(dir).ok()?.flatten();
    let version = |entry: fs::DirEntry| entry.file_name().to_str()?.parse::<u32>().ok();
    let newest = entries.filter_map(version).max()?;
    Some(dir.join(newest.to_string()).join("bin"))
}

/// The programs and modules of a description that are not on this machine.
pub fn missing_programs(description: &Description) -> Vec<RequiredProgram> {
    let is_program_missing = |need: &&RequiredProgram| match Module::parse(need) {
        Some(module) => module.is_missing(description),
        None if !need.program.contains('/') => !is_installed(&need.program),
        // A file that a package installs outside PATH, or that the user puts next to the description.
        None => need.install.is_some() && !Path::new(&description.program(&need.program)).exists(),
    };
    let is_missing = |need: &&RequiredProgram| match Installation::parse(&need.program) {
        Some(installation) => installation.missing().is_some(),
        None => is_program_missing(need),
    };
    let needs = description.needs.iter();
    needs.filter(is_missing).cloned().collect()
}

/// The programs that the plan would replace servers with, and that cannot be run.
pub(crate) fn missing_replacements(plan: &Plan) -> Vec<RequiredProgram> {
    let upgrades = plan.upgrades().into_iter();
    let programs = BTreeSet::from_iter(upgrades.filter_map(|upgrade| upgrade.program));
    let missing = |program: String| missing_replacement(program, plan.system.description()?);
    programs.into_iter().filter_map(missing).collect()
}

/// Why a program cannot replace that of a server, if it cannot. Those in images cannot be looked up yet.
pub(crate) fn missing_replacement(
    program: String,
    description: &Description,
) -> Option<RequiredProgram> {
    if !description.images().is_empty() || is_installed(&program) {
        return None;
    }
    // The server's own "program" may be the argument of an interpreter: a script, a JAR or a directory.
    let takes_any_file = (description.marked_paths().iter()).any(|own| !is_installed(own));
    let file = fs::metadata(&program).ok();
    let reason = match file {
        Some(file) if program.contains('/') => match (takes_any_file, file.is_dir()) {
            (true, _) => return None,
            (false, true) => Some("it is a directory, and the server runs an executable"),
            (false, false) => Some("the file is not executable"),
        },
        _ => None,
    };
    Some(RequiredProgram {
        program,
        install: reason.map(str::to_owned),
    })
}

/// A need such as `python3:duckdb` or `node:lmdb`: a module of an interpreter.
struct Module<'a> {
    interpreter: &'a str,
    name: &'a str,
    /// Arguments that make the interpreter exit 0 if it finds the module named after them, without running the module.
    probe: [&'static str; 2],
}

impl Module<'_> {
    fn parse(need: &RequiredProgram) -> Option<Module<'_>> {
        const PYTHON: &str =
            "import importlib.util, sys; sys.exit(not importlib.util.find_spec(sys.argv[1]))";
        let (interpreter, name) = need.program.split_once(':')?;
        let probe = match interpreter {
            "python" | "python3" => ["-c", PYTHON],
            "node" => ["-e", "require.resolve(process.argv[1])"],
            _ => return None,
        };
        (!name.starts_with('-')).then_some(Module {
            interpreter,
            name,
            probe,
        })
    }

    /// Asks the interpreter with the search paths that servers have. They have another `HOME`, and so lack what
    /// `pip install --user` installed.
    fn is_missing(&self, description: &Description) -> bool {
        let path = search_path();
        let Some(interpreter) = find_program(self.interpreter, &path) else {
            return true;
        };
        let mut command = Command::new(interpreter);
        command.args(self.probe).arg(self.name).current_dir("/");
        command.env_clear().env("PATH", path).env("HOME", "/");
        let variables = description.servers.env.iter();
        for (name, text) in variables.filter(|(name, _)| MODULE_PATHS.contains(&name.as_str())) {
            let text = text.replace("{here}", &description.here.display().to_string());
            let secret = text.strip_prefix("{secret:");
            match secret.and_then(|rest| rest.strip_suffix('}')) {
                Some(secret) => command.env(name, std::env::var_os(secret).unwrap_or_default()),
                // Only a running node knows what this means.
                None if text.contains('{') => return false,
                None => command.env(name, text),
            };
        }
        command
            .output()
            .is_ok_and(|output| !output.status.success())
    }
}

/// Whether a program, given by absolute path or by name, can be run.
fn is_installed(program: &str) -> bool {
    // `paxosctl` is already running. Joining an absolute path to a directory leaves it unchanged.
    program == "paxosctl" || find_program(program, &search_path()).is_some()
}

/// Finds a program in a `PATH`-style list of directories.
pub fn find_program(name: &str, path: &OsStr) -> Option<PathBuf> {
    let mut files = std::env::split_paths(path).map(|dir| dir.join(name));
    files.find(|file| is_program(file))
}

/// Paths that hosts must see to run a description's programs: symlink targets, installations, the description's
/// directory, and the directories of `PATH`.
pub fn program_paths(description: &Description) -> Vec<PathBuf> {
    let path = search_path();
    let found = description.needs.iter();
    let found = found.filter_map(|need| find_program(&need.program, &path));
    let linked = found.filter_map(|file| fs::canonicalize(file).ok());
    let installations = description.needs.iter();
    let installations =
        installations.filter_map(|need| Installation::parse(&need.program)?.directory());
    let installations = installations.flat_map(|dir| [fs::canonicalize(&dir).ok(), Some(dir)]);
    let dirs = description.needs.iter();
    let dirs = dirs.filter(|need| need.program.ends_with('/'));
    // Targets come first, because a symlink is useful only if its target is already visible.
    linked
        .chain(installations.flatten())
        .chain([description.here.clone()])
        .chain(dirs.filter_map(|need| fs::canonicalize(description.program(&need.program)).ok()))
        .chain(std::env::split_paths(&path))
        .collect()
}

/// Whether this is an executable file.
pub fn is_program(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata()
        .is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// Formats the missing programs, with one install hint per package.
pub fn missing_text(needs: &[RequiredProgram]) -> String {
    let mut packages: Vec<(&Option<String>, Vec<String>)> = Vec::new();
    for need in needs {
        let program = match Module::parse(need) {
            Some(module) => format!("the {} module `{}`", module.interpreter, module.name),
            None => Installation::parse(&need.program)
                .and_then(|installation| installation.missing())
                .unwrap_or_else(|| format!("`{}`", need.program)),
        };
        match packages.iter_mut().find(|(how, _)| *how == &need.install) {
            Some((_, programs)) => programs.push(program),
            None => packages.push((&need.install, vec![program])),
        }
    }
    let lines = packages.iter().map(|(how, programs)| {
        let are = match programs.len() {
            1 => "is",
            _ => "are",
        };
        let how = match how {
            Some(install) => install.as_str(),
            None if programs.len() == 1 => "no such program was found",
            None => "no such programs were found",
        };
        format!("{} {are} not installed: {how}", programs.join(", "))
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_version_is_taken() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(newest_version(&dir.path().join("none")), None);
        assert_eq!(newest_version(dir.path()), None);
        for version in ["9", "15", "16.bak", "common"] {
            fs::create_dir(dir.path().join(version)).expect("a directory");
        }
        let newest = dir.path().join("15/bin");
        assert_eq!(newest_version(dir.path()), Some(newest));
    }

    #[test]
    fn debians_postgresql_precedes_its_wrappers_unless_the_user_has_another() {
        use std::os::unix::fs::symlink;
        let root = tempfile::tempdir().expect("a directory");
        for (link, target) in [
            ("bin/psql", "../share/pg_wrapper"),
            ("versions/15/postgres", "/bin/sh"),
            ("own/postgres", "/bin/sh"),
        ] {
            let link = root.path().join(link);
            fs::create_dir_all(link.parent().expect("a parent")).expect("a directory");
            symlink(target, link).expect("a link");
        }
        let dirs =
            |names: &str| Vec::from_iter(names.split(' ').map(|name| root.path().join(name)));
        for (before, after) in [
            ("home bin sbin versions/15", "home versions/15 bin sbin"),
            ("own bin versions/15", "own bin versions/15"),
            ("bin own versions/15", "bin own versions/15"),
        ] {
            let mut path = dirs(before);
            bypass_wrappers(&mut path, &root.path().join("versions"));
            assert_eq!(path, dirs(after));
        }
    }

    #[test]
    fn missing_programs_are_grouped_by_package() {
        let need = |program: &str, install: Option<&str>| RequiredProgram {
            program: program.into(),
            install: install.map(str::to_owned),
        };
        let needs = [
            need("initdb", Some("apt install pg")),
            need("kv", None),
            need("postgres", Some("apt install pg")),
        ];
        let expected = "`initdb`, `postgres` are not installed: apt install pg\n\
                    `kv` is not installed: no such program was found";
        assert_eq!(missing_text(&needs), expected);
    }
}
