//! The paths at which a simulation sees its project and its programs.
//!
//! Paths are part of an execution. A replay therefore takes the caller's checkout and programs, and shows them where the saved run had
//! its own.

use std::collections::BTreeMap;
use std::env::split_paths;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::{Plan, Project};
use paxosctl_engine::result::Replay;
use paxosctl_sim::{Listing, Placement, Summary, checksum, short_checksum};
use serde::{Deserialize, Serialize};

use crate::program::backend::common::programs::{find_program, search_path};
use crate::program::state::{Checkout, Execution, Inputs, Platform};

/// Prefixes that hold many installations, and so are never replaced.
const SHARED_PREFIXES: [&str; 6] = ["/", "/usr", "/usr/local", "/opt", "/tmp", "/var/tmp"];

#[derive(Serialize, Deserialize)]
pub(super) struct Surroundings {
    pub inputs: Inputs,
    pub placements: Vec<(PathBuf, Placement)>,
    pub listings: BTreeMap<String, Listing>,
    /// The real directory of the project.
    pub directory: Option<PathBuf>,
    /// The project's files that differ from the saved run's, and the other inputs that do.
    changed_files: Vec<String>,
    differences: Vec<String>,
}

/// The files that a run executed or read.
fn files(summary: &Summary) -> impl Iterator<Item = &Path> {
    summary
        .programs
        .keys()
        .chain(summary.files.keys())
        .map(Path::new)
}

fn is_unchanged(summary: &Summary, recorded: &str, real: &Path) -> bool {
    match summary.programs.get(recorded) {
        Some(&sum) => checksum(real) == Some(sum),
        None => short_checksum(real) == summary.files.get(recorded).copied(),
    }
}

/// The nearest directory from `work_dir` up that is a copy of the checkout, after the recorded directory that it stands for.
fn find_copy<'a>(
    checkout: &'a Checkout,
    summary: &Summary,
    work_dir: &'a Path,
) -> Option<(&'a Path, &'a Path)> {
    let matches = |recorded: &Path, real: &Path| {
        let moved = |file: &Path| Some(real.join(file.strip_prefix(recorded).ok()?));
        let has_plan = checkout
            .plan
            .as_ref()
            .is_some_and(|(file, sum)| moved(file).and_then(|it| checksum(&it)) == Some(*sum));
        files(summary)
            .filter_map(moved)
            .filter(|it| it.is_file())
            .count()
            + usize::from(has_plan)
    };
    // A saved run has a copy of the plan too.
    let mut candidates = work_dir
        .ancestors()
        .filter(|it| it.parent().is_some() && !it.join("execution.json").exists());
    let (_, mut recorded, mut real) = candidates.find_map(|real| {
        let levels = checkout
            .here
            .ancestors()
            .filter(|it| it.starts_with(&checkout.root));
        levels
            .map(|recorded| (matches(recorded, real), recorded, real))
            .max_by_key(|it| it.0)
            .filter(|it| it.0 > 0)
    })?;
    while recorded != checkout.root && recorded.file_name() == real.file_name() {
        (recorded, real) = recorded.parent().zip(real.parent())?;
    }
    Some((recorded, real))
}

/// The directory in which a program is installed.
fn prefix(program: &Path) -> &Path {
    let mut dirs = program.ancestors().skip(1);
    dirs.find(|dir| !dir.ends_with("bin") && !dir.ends_with("sbin"))
        .unwrap_or(program)
}

impl Surroundings {
    pub fn new(plan: &Plan, original: Option<&Execution>) -> Surroundings {
        let file = plan
            .path
            .canonicalize()
            .ok()
            .and_then(|path| Some(path.clone()).zip(checksum(&path)));
        let checkout = Project::checkout(plan).map(|(root, here)| Checkout {
            root,
            here,
            plan: file,
        });
        // JSON holds only UTF-8.
        let checkout = checkout.filter(|it| serde_json::to_string(it).is_ok());
        let mut surroundings = Surroundings {
            directory: checkout.as_ref().map(|it| it.root.clone()),
            inputs: Inputs {
                path: search_path().to_string_lossy().into_owned(),
                work_dir: std::env::current_dir()
                    .ok()
                    .filter(|it| it.to_str().is_some())
                    .unwrap_or_default(),
                checkout,
                commands: BTreeMap::new(),
                platform: Platform::current(),
            },
            placements: Vec::new(),
            listings: BTreeMap::new(),
            changed_files: Vec::new(),
            differences: Vec::new(),
        };
        if let Some(Execution {
            inputs: Some(saved),
            summary,
            ..
        }) = original
        {
            surroundings.restore_checkout(saved, summary);
            surroundings.restore_path(saved, summary);
            // Links and gaps go into the bound directories, and those into each other.
            surroundings
                .placements
                .sort_by_key(|(path, it)| (!matches!(it, Placement::Bind(_)), path.clone()));
        }
        surroundings
    }

    /// The file that the simulation will see at this path.
    fn real(&self, recorded: &Path) -> PathBuf {
        let bound = self
            .placements
            .iter()
            .filter_map(|(at, placement)| match placement {
                Placement::Bind(real) => Some((
                    at,
                    real.components()
                        .chain(recorded.strip_prefix(at).ok()?.components())
                        .collect(),
                )),
                _ => None,
            });
        bound.max().map_or(recorded.to_owned(), |it| it.1)
    }

    fn bind(&mut self, recorded: &Path, real: &Path) {
        if self.real(recorded) != real {
            self.placements
                .push((recorded.to_owned(), Placement::Bind(real.to_owned())));
        }
    }

    fn restore_checkout(&mut self, saved: &Inputs, summary: &Summary) {
        let work_dir = std::mem::replace(&mut self.inputs.work_dir, saved.work_dir.clone());
        self.inputs.checkout.clone_from(&saved.checkout);
        let Some(checkout) = &saved.checkout else {
            return;
        };
        let (recorded, real) =
            find_copy(checkout, summary, &work_dir).unwrap_or((&checkout.root, &checkout.root));
        self.bind(recorded, real);
        self.directory = Some(real.to_owned());
        let own = files(summary)
            .filter(|it| it.starts_with(recorded))
            .filter_map(Path::to_str);
        self.changed_files = own
            .filter(|it| !is_unchanged(summary, it, &self.real(Path::new(it))))
            .map(str::to_owned)
            .collect();
        // Changed code may need new files.
        if self.changed_files.is_empty() {
            self.listings.clone_from(&summary.listings);
        } else if !real.exists() {
            self.differences
                .push("the project (it is gone: start the replay in a copy of it)".to_owned());
        }
    }

    fn restore_path(&mut self, saved: &Inputs, summary: &Summary) {
        let (own, of_project) = (self.inputs.path.clone(), self.placements.len());
        let mut is_replaced = false;
        for (entry, (file, sum)) in &saved.commands {
            let name = entry.file_name().unwrap_or_default().to_string_lossy();
            let earlier = split_paths(&saved.path)
                .map(|dir| dir.join(&*name))
                .take_while(|it| it != entry);
            self.placements.extend(
                earlier
                    .filter(|it| it.is_absolute())
                    .map(|it| (it, Placement::Nothing)),
            );
            let Some((found, real)) = find_program(&name, own.as_ref())
                .and_then(|it| std::path::absolute(&it).ok().zip(it.canonicalize().ok()))
            else {
                continue;
            };
            if real != self.real(file) && checksum(&real) != Some(*sum) {
                self.differences.push(format!(
                    "`{name}` (was {}, is another program at {})",
                    entry.display(),
                    found.display()
                ));
                is_replaced = true;
                continue;
            }
            for (recorded, real) in [(entry, &found), (file, &real)] {
                self.bind_installation(prefix(recorded), prefix(real), summary, saved);
            }
            if checksum(&self.real(file)) != Some(*sum) {
                self.bind(file, &real);
            }
            self.placements
                .extend((entry != file).then(|| (entry.clone(), Placement::Link(file.clone()))));
        }
        // Another program may work only in its own place, and the replay diverges in any case.
        if is_replaced {
            return self.placements.truncate(of_project);
        }
        let is_closed = |dir: &PathBuf| {
            dir.is_absolute()
                && dir
                    .metadata()
                    .is_err_and(|it| it.kind() == ErrorKind::PermissionDenied)
        };
        self.placements.extend(
            split_paths(&saved.path)
                .filter(is_closed)
                .map(|dir| (dir, Placement::Directory)),
        );
        (self.inputs.path, self.inputs.commands) = (saved.path.clone(), saved.commands.clone());
    }

    /// Shows a whole installation, such as a JDK, if the run used more of it than its commands.
    fn bind_installation(
        &mut self,
        recorded: &Path,
        real: &Path,
        summary: &Summary,
        saved: &Inputs,
    ) {
        let is_needed = |file: &Path| {
            let is_command = saved
                .commands
                .iter()
                .any(|(entry, (target, _))| entry == file || target == file);
            !is_command
                && file.strip_prefix(recorded).is_ok_and(|rest| {
                    real.join(rest).exists()
                        && !is_unchanged(summary, &file.to_string_lossy(), &self.real(file))
                })
        };
        let is_project = saved
            .checkout
            .as_ref()
            .is_some_and(|it| it.here.starts_with(recorded));
        if !is_project
            && !SHARED_PREFIXES.iter().any(|it| recorded == Path::new(it))
            && files(summary).any(is_needed)
        {
            self.bind(recorded, real);
        }
    }

    /// The inputs of the finished run.
    pub fn inputs(&self, plan: &Plan, summary: &Summary) -> Inputs {
        let mut inputs = self.inputs.clone();
        if inputs.commands.is_empty() {
            let description = plan.system.description();
            let text = serde_json::to_string(&description).unwrap_or_default();
            let lookup = |name: &str| find_program(name.rsplit('/').next()?, inputs.path.as_ref());
            // A path that the description spells out was not looked up.
            let executed = summary
                .commands
                .keys()
                .filter(|it| !text.contains(*it))
                .filter_map(|path| lookup(path).filter(|it| it == Path::new(path)));
            let needs = description
                .into_iter()
                .flat_map(|it| &it.needs)
                .filter(|it| !it.program.contains('/') && it.program != "paxosctl");
            let command = |entry: PathBuf| {
                let file = entry.canonicalize().ok().filter(|_| entry.is_absolute())?;
                let sum = summary
                    .programs
                    .get(file.to_str()?)
                    .copied()
                    .or_else(|| checksum(&file))?;
                Some((entry, (file, sum)))
            };
            inputs.commands = executed
                .chain(needs.filter_map(|it| lookup(&it.program)))
                .filter_map(command)
                .collect();
        }
        inputs
    }

    /// Adds the differences that were known beforehand, and names each file by its real path.
    pub fn explain(&self, mut replay: Replay) -> Replay {
        let changed = replay
            .changed_programs
            .iter()
            .chain(&self.changed_files)
            .map(|it| self.real(Path::new(it)).display().to_string());
        replay.changed_programs = Vec::from_iter(std::collections::BTreeSet::from_iter(changed));
        replay.differences.extend(self.differences.iter().cloned());
        replay.directory = self.directory.as_ref().map(|it| it.display().to_string());
        replay
    }
}
