//! The paths at which a simulation sees its project and its programs.
//!
//! Paths are part of an execution. A replay therefore takes the caller's checkout and programs, and shows them where the saved run had
//! its own.
//!
//! A replay does not depend on its directory, user or environment. The supervisor maps every user to one ID, and
//! programs get only `PATH` and the variables that paxosctl or the description sets.

mod checkout;
mod differences;

use std::collections::BTreeMap;
use std::env::split_paths;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use paxosctl_engine::plan::Plan;
use paxosctl_sim::{Listing, Placement, Summary, checksum, short_checksum};
use serde::{Deserialize, Serialize};

use crate::backend::common::installations::Installation;
use crate::backend::common::programs::{find_program, search_path};
use crate::state::{Checkout, Execution, Inputs, Platform};

const MAX_RELOCATED_BYTES: u64 = 64 << 10;
/// Prefixes that hold many installations, and so are never replaced.
const SHARED_PREFIXES: [&str; 6] = ["/", "/usr", "/usr/local", "/opt", "/tmp", "/var/tmp"];

#[derive(Clone, Serialize, Deserialize)]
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

/// The recorded text of a file that differs only in the path of its checkout, as the scripts of a Python venv do.
fn relocated(
    summary: &Summary,
    name: &str,
    file: &Path,
    [real, recorded]: [&Path; 2],
) -> Option<String> {
    file.metadata()
        .ok()
        .filter(|it| it.is_file() && it.len() <= MAX_RELOCATED_BYTES)?;
    let text = std::fs::read_to_string(file)
        .ok()?
        .replace(real.to_str()?, recorded.to_str()?);
    let copy = tempfile::NamedTempFile::new().ok()?;
    std::fs::write(&copy, &text).ok()?;
    is_unchanged(summary, name, copy.path()).then_some(text)
}

/// Such a file contains the path at which it was compiled.
fn is_bytecode(path: &str) -> bool {
    path.contains("/__pycache__/")
}

/// The permissions that a simulation shows.
fn mode(path: &Path) -> Option<u32> {
    Some(path.metadata().ok()?.mode() & 0o755)
}

fn releases(plan: &Plan) -> BTreeMap<String, PathBuf> {
    let needs = plan
        .system
        .description()
        .into_iter()
        .flat_map(|it| &it.needs);
    needs
        .filter_map(|need| match Installation::parse(&need.program)? {
            release @ Installation::Release { variable, .. } => Some((
                variable.to_owned(),
                release
                    .directory()
                    .filter(|it| it.is_absolute() && it.is_dir() && it.to_str().is_some())?,
            )),
            Installation::Jdk(_) => None,
        })
        .collect()
}

/// The directory in which a program is installed.
fn prefix(program: &Path) -> &Path {
    let mut dirs = program.ancestors().skip(1);
    dirs.find(|dir| !dir.ends_with("bin") && !dir.ends_with("sbin"))
        .unwrap_or(program)
}

impl Surroundings {
    pub fn new(plan: &Plan, original: Option<&Execution>) -> Surroundings {
        let mut checkout = Checkout::of(plan);
        // The first release with simulations recorded only the description's directory.
        if let Some(checkout) = checkout
            .as_mut()
            .filter(|it| !it.is_repository && original.is_some())
        {
            checkout.root.clone_from(&checkout.here);
        }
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
                releases: releases(plan),
                modes: BTreeMap::new(),
                platform: Platform::current(),
            },
            placements: Vec::new(),
            listings: BTreeMap::new(),
            changed_files: Vec::new(),
            differences: Vec::new(),
        };
        if let Some(Execution {
            inputs, summary, ..
        }) = original
        {
            let saved = &inputs
                .clone()
                .unwrap_or_else(|| surroundings.inputs.clone());
            surroundings.restore_checkout(saved, summary);
            for (variable, recorded) in &saved.releases {
                if let Some(real) = surroundings.inputs.releases.get_mut(variable) {
                    let real = std::mem::replace(real, recorded.clone());
                    surroundings.bind(recorded, &real);
                }
            }
            surroundings.restore_path(saved, summary);
            // Links and gaps go into the bound directories, and those into each other.
            surroundings
                .placements
                .sort_by_key(|(path, it)| (!matches!(it, Placement::Bind(_)), path.clone()));
        }
        surroundings
    }

    fn locate(&self, recorded: &Path) -> Option<PathBuf> {
        self.inputs.checkout.as_ref()?.locate(recorded)
    }

    /// The file that the simulation will see at this path.
    pub fn real(&self, recorded: &Path) -> PathBuf {
        let recorded = &self.locate(recorded).unwrap_or(recorded.to_owned());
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
        let (recorded, real) = checkout
            .find_copy(summary, &work_dir)
            .unwrap_or((&checkout.root, &checkout.root));
        let mut checkout = checkout.clone();
        checkout.follow_own_links(recorded, real, &work_dir);
        self.inputs.checkout = Some(checkout.clone());
        self.bind(recorded, real);
        self.directory = Some(real.to_owned());
        self.inputs.modes.clone_from(&saved.modes);
        self.placements.extend(
            checkout
                .link_texts
                .clone()
                .into_iter()
                .filter(|(link, text)| link.read_link().ok().as_ref() != Some(text))
                .chain(checkout.link.clone())
                .map(|(link, target)| (link, Placement::Link(target))),
        );
        let own = files(summary).filter(|it| {
            checkout
                .locate(it)
                .is_some_and(|it| it.starts_with(recorded))
        });
        for name in own.filter_map(Path::to_str).filter(|it| !is_bytecode(it)) {
            let file = self.real(Path::new(name));
            if is_unchanged(summary, name, &file) {
                continue;
            }
            match relocated(summary, name, &file, [real, recorded]) {
                Some(text) => self.placements.extend(
                    checkout
                        .locate(Path::new(name))
                        .map(|it| (it, Placement::Text(text))),
                ),
                None => self.changed_files.push(name.to_owned()),
            }
        }
        // Changed code may need new files.
        if self.changed_files.is_empty() {
            self.listings.clone_from(&summary.listings);
        } else if !real.exists() {
            self.differences.push(
                "the project (it is gone or unreadable: start the replay in a copy of it)"
                    .to_owned(),
            );
        }
    }

    fn restore_path(&mut self, saved: &Inputs, summary: &Summary) {
        // The recorded checkout may still be in `PATH`.
        let is_stale = |dir: &Path| {
            self.directory
                .as_ref()
                .is_some_and(|it| !dir.starts_with(it))
        };
        let own = std::env::join_paths(
            split_paths(&self.inputs.path)
                .map(|dir| if is_stale(&dir) { self.real(&dir) } else { dir }),
        )
        .unwrap_or_default();
        let of_project = self.placements.len();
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
        if let Some(checkout) = &mut inputs.checkout {
            checkout
                .markers
                .retain(|it| !super::secrets::has_password(&it.to_string_lossy()));
        }
        inputs.modes = files(summary)
            .filter_map(|it| self.locate(it).zip(mode(&self.real(it))))
            .collect();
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
}
