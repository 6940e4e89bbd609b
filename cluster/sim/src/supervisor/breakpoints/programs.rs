//! The executables that servers run, and the resolution of function names in them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::time::SystemTime;

use super::coverage::Probes;
use super::{Breakpoints, Point, Space};
use crate::code::{Location, Origin, Reply, without_ordinals};
use crate::supervisor::image::OWN_PROGRAM;
use crate::supervisor::machine::{Machine, ProcessId};
use crate::symbols::{LIST_SEPARATOR, Symbols, closest, matching};

pub type ProgramId = usize;

/// Programs that only start or accompany a server.
const WRAPPERS: &str = "sh dash bash busybox coreutils env sleep cat tee tail timeout tini dumb-init catatonit su-exec gosu erl_child_setup inet_gethost epmd";
/// Runtimes that export no telling symbol, by the start of their names.
const RUNTIMES: [(&str, &str); 3] = [("dotnet", ".NET"), ("lua5", "Lua"), ("luajit", "Lua")];
const MAX_LISTED: usize = 6;

pub enum Content {
    Native(Box<Symbols>),
    Runtime(&'static str),
    Wrapper,
    Unreadable(String),
}

/// An executable or a library.
pub struct Program {
    pub path: String,
    /// Its length and modification time. Each server may have its own mount of the file.
    identity: Option<(u64, SystemTime)>,
    pub content: Content,
    /// Whether a server was running it when the run began or ended, unlike the commands of a start script.
    pub is_resident: bool,
    pub is_executed: bool,
    /// Whether a server of any release but the previous one has run it.
    pub is_current: bool,
    pub probes: Probes,
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

impl Content {
    fn read(name: &str, file: io::Result<File>) -> Content {
        if WRAPPERS.split(' ').any(|it| it == name) {
            return Content::Wrapper;
        }
        if let Some((_, runtime)) = RUNTIMES.iter().find(|it| name.starts_with(it.0)) {
            return Content::Runtime(runtime);
        }
        match file
            .map_err(|error| error.to_string())
            .and_then(|file| Symbols::read(file, name))
        {
            Ok(symbols) => symbols
                .runtime()
                .map_or_else(|| Content::Native(Box::new(symbols)), Content::Runtime),
            Err(reason) => Content::Unreadable(reason),
        }
    }
}

impl Program {
    pub fn name(&self) -> &str {
        file_name(&self.path)
    }

    pub fn symbols(&self) -> Option<&Symbols> {
        match &self.content {
            Content::Native(symbols) => Some(symbols),
            _ => None,
        }
    }

    /// The reason that some or all of its functions are unknown.
    fn limitation(&self) -> Option<String> {
        let name = self.name();
        Some(match &self.content {
            Content::Runtime(runtime) => format!(
                "`{name}` is {runtime}, so only clock reads are available as failpoints, without stacks or code coverage"
            ),
            Content::Unreadable(reason) => {
                format!("cannot read the functions of `{name}`: {reason}")
            }
            Content::Native(symbols)
                if (0..symbols.functions.len())
                    .all(|index| symbols.origin(index) == Origin::Standard) =>
            {
                format!(
                    "`{name}` has no symbols, so only clock reads are available as failpoints; use a build that is not stripped"
                )
            }
            Content::Native(symbols) if symbols.is_stripped() => {
                format!("`{name}` is stripped, so only its exported functions are known")
            }
            Content::Native(_) | Content::Wrapper => return None,
        })
    }
}

fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(
        names
            .into_iter()
            .take(MAX_LISTED)
            .map(|it| format!("`{it}`")),
    )
    .join(", ")
}

impl Breakpoints {
    /// Reads the file that a server knows as `path`, and the supervisor as `real_path`, unless it is known.
    pub(super) fn load(&mut self, path: &str, real_path: &str) -> ProgramId {
        let identity_of = |path| {
            fs::metadata(path)
                .and_then(|it| Ok((it.len(), it.modified()?)))
                .ok()
        };
        let identity = identity_of(real_path);
        self.programs
            .iter()
            .position(|it| it.path == path && it.identity == identity)
            .unwrap_or_else(|| {
                let content = if identity == identity_of(OWN_PROGRAM) {
                    Content::Wrapper
                } else {
                    Content::read(file_name(path), File::open(real_path))
                };
                self.programs.push(Program {
                    path: path.to_owned(),
                    identity,
                    content,
                    is_resident: false,
                    is_executed: false,
                    is_current: false,
                    probes: Probes::default(),
                });
                self.programs.len() - 1
            })
    }

    pub(super) fn residents(&self) -> impl Iterator<Item = &Program> + Clone {
        self.programs.iter().filter(|it| it.is_resident)
    }

    /// The other executables of a program's release.
    pub(super) fn companions(&self, program: &Program) -> Vec<&Symbols> {
        let others = self.programs.iter().filter(|other| {
            other.is_executed
                && other.is_current == program.is_current
                && other.path != program.path
        });
        others.filter_map(Program::symbols).collect()
    }

    /// The instructions that `find` selects in each executable.
    pub(super) fn code_points(&self, find: &dyn Fn(&Symbols) -> Vec<u64>) -> BTreeSet<Point> {
        let programs = self.programs.iter().enumerate();
        let executed = programs.filter(|(_, program)| program.is_executed);
        let found = executed.filter_map(|(id, program)| Some((id, find(program.symbols()?))));
        found
            .flat_map(|(id, addresses)| {
                addresses
                    .into_iter()
                    .map(move |address| Point::Code(id, address))
            })
            .collect()
    }

    pub(super) fn points(&self, location: &Location) -> BTreeSet<Point> {
        let mut points = self.code_points(&|symbols| symbols.addresses(location));
        points.extend((*location == Location::Clock).then_some(Point::Clock));
        points
    }

    /// Checks that a location names exactly one function.
    pub(super) fn resolve(&self, location: &Location) -> Reply {
        let Some(wanted) = location.function() else {
            return Reply::Done;
        };
        let is_any_site = matches!(location, Location::Site(_, None));
        let has_any_site = is_any_site && !self.points(location).is_empty();
        // Any function of a list will do.
        let wanted = match wanted.split_once(LIST_SEPARATOR) {
            Some(_) if has_any_site => return Reply::Done,
            Some((first, _)) if is_any_site => first,
            Some(_) => return Reply::Ambiguous("a list of functions needs `site: any`".to_owned()),
            None => wanted,
        };
        let executed = self.programs.iter().filter(|program| program.is_executed);
        let programs = executed.filter_map(|program| Some((program, program.symbols()?)));
        let symbols = programs.clone().map(|(_, symbols)| symbols);
        let (mut found, mut is_exact) = (BTreeSet::new(), false);
        for (program, symbols) in programs {
            let companions = self.companions(program);
            for function in symbols.select(wanted) {
                let name = &symbols.functions[function].name;
                let is_closure = without_ordinals(name) == wanted && name != wanted;
                is_exact |= is_closure || wanted.ends_with(name);
                found.insert(match symbols.selector(function, &companions) {
                    _ if is_closure => wanted.to_owned(),
                    selector => selector.unwrap_or_else(|| name.clone()),
                });
            }
        }
        // A short name may also mean a function that has no code of its own.
        if !found.is_empty() && !is_exact {
            let inlined = symbols.flat_map(|symbols| symbols.inlined().keys());
            let inlined = matching(inlined.map(String::as_str), wanted);
            found.extend(inlined.into_iter().map(|(_, name)| name.to_owned()));
        }
        let unreadable = self
            .residents()
            .find(|it| matches!(it.content, Content::Unreadable(_)))
            .and_then(Program::limitation);
        match (found.len(), location) {
            (0, _) if has_any_site => Reply::Done,
            (0, _) => unreadable.map_or_else(
                || Reply::Unresolved(self.why_unknown(wanted)),
                Reply::Unreadable,
            ),
            (1, _) if self.points(&Location::Entry(wanted.to_owned())).is_empty() => {
                Reply::Unresolved(format!(
                    "`{wanted}` cannot be observed, because the compiler merged it with an identical function; name a caller"
                ))
            }
            (1, Location::Site(..)) if self.points(location).is_empty() => {
                let count = self.points(&Location::Site(wanted.to_owned(), None)).len();
                Reply::Unresolved(format!(
                    "`{wanted}` has no such site, only {count}; the numbers change with its code, so try `site: any`"
                ))
            }
            (1, _) => Reply::Done,
            (count, _) => Reply::Ambiguous(format!(
                "`{wanted}` matches {count} functions; choose one, such as {}",
                list(
                    found
                        .iter()
                        .map(String::as_str)
                        .filter(|name| *name != wanted)
                )
            )),
        }
    }

    fn why_unknown(&self, wanted: &str) -> String {
        let all = self.residents().filter_map(Program::symbols);
        let caller = all.clone().find_map(|symbols| {
            let inlined = symbols.inlined();
            let (_, name) = *matching(inlined.keys().map(String::as_str), wanted).first()?;
            symbols.frames(inlined[name]).pop()
        });
        if let Some(caller) = caller {
            return format!(
                "`{wanted}` was inlined everywhere; name a caller, such as `{}`, or keep the compiler from inlining it",
                caller.function
            );
        }
        let mut parts = vec![format!(
            "no executable of a server has a function `{wanted}`"
        )];
        parts.extend(self.residents().filter_map(Program::limitation));
        if all.clone().next().is_some() {
            parts.push("it may be inlined, unused or in a shared library".to_owned());
        }
        let close = closest(all.flat_map(Symbols::names), wanted);
        parts.extend((!close.is_empty()).then(|| format!("close names: {}", list(close))));
        parts.join("; ")
    }

    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = BTreeSet::from_iter(self.residents().filter_map(Program::limitation));
        let missed = self.named.iter().filter(|it| !it.1).map(|it| it.0);
        // A search has many failpoints that are never hit, and has the catalog.
        let explains = missed.clone().next().is_some()
            && self.coverage.as_ref().is_none_or(|it| it.known.is_empty());
        for catalog in self
            .residents()
            .filter_map(Program::symbols)
            .filter(|_| explains)
            .map(Symbols::catalog)
        {
            let unseen = catalog
                .iter()
                .filter(|it| it.may_run_unseen)
                .map(|it| &*it.definition.function);
            notes.extend(missed.clone().filter(|name| !matching(unseen.clone(), name).is_empty()).map(|name| format!("`{name}` seems to be inlined into its callers, where its calls cannot be observed; name a caller")));
        }
        Vec::from_iter(notes)
    }
}

impl Machine {
    /// Inserts the breakpoints into a program before its first instruction, if it belongs to a server.
    pub fn instrument(&mut self, id: ProcessId, was_harness: bool) -> io::Result<()> {
        let (all, process) = (&mut self.breakpoints, &mut self.processes[id]);
        let (pid, own) = (process.pid, &mut process.inherited);
        own.trap_action = own.trap_action.after_exec();
        let server = own
            .space
            .map(|it| it.server)
            .or(all.launching.filter(|_| was_harness));
        let Some(server) = server.filter(|_| all.is_enabled) else {
            return Ok(());
        };
        let link = format!("/proc/{}/exe", pid.0);
        let program = all.load(&fs::read_link(&link)?.to_string_lossy(), &link);
        all.programs[program].is_current |= !all.previous.contains(&server);
        if !std::mem::replace(&mut all.programs[program].is_executed, true) {
            all.probe_functions(program);
            all.locate_failpoints();
        }
        let loaded = &all.programs[program];
        let space = Space {
            server,
            program,
            bias: process
                .start
                .value(libc::AT_ENTRY)
                .wrapping_sub(loaded.symbols().map_or(0, Symbols::entry_point)),
            applied: all.journal.len(),
        };
        let probes = loaded
            .probes
            .pending
            .keys()
            .map(|&address| Point::Code(program, address));
        let failpoints = all
            .armed
            .values()
            .flat_map(|it| &it.points)
            .filter(|it| all.is_wanted(&space, **it));
        all.write(
            pid,
            &space,
            &Vec::from_iter(probes.chain(failpoints.copied())),
            |_| true,
        );
        own.space = Some(space);
        own.trap_action.install(pid);
        Ok(())
    }

    pub(super) fn mark_residents(&mut self) {
        for space in self
            .processes
            .iter()
            .filter_map(|(_, it)| it.inherited.space)
        {
            self.breakpoints.programs[space.program].is_resident = true;
        }
    }
}
