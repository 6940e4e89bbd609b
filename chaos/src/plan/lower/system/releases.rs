//! Lowers `previous` in a description, and `release` in a plan.

use crate::fault::FaultEffect;
use crate::plan::Plan;
use crate::plan::lower::Lowering;
use crate::plan::raw::{RawEntry, RawPrevious};
use crate::system::{Description, Previous, Release};

impl Lowering {
    /// Parses `./kv-old`, or `{program: ./kv-old, role: data, downgrade: true}`.
    pub(in crate::plan::lower) fn previous(
        &mut self,
        entry: RawEntry,
        description: &Description,
    ) -> Option<Previous> {
        let (program, role, downgrade) = match entry.value.is_map() {
            true => RawPrevious::read(entry.value, &mut self.errors)
                .map(|raw| (raw.program, raw.role, raw.downgrade))?,
            false => (Some(entry), None, None),
        };
        let Some(program) = program else {
            self.errors.error_with_help(
                entry.value.span,
                "`previous` needs `program`",
                "write previous: {program: ./kv-old}",
            );
            return None;
        };
        self.program(program)?;
        let roles = description.roles();
        let names = Vec::from_iter(roles.iter().map(|it| it.name.as_str()));
        let role = match role {
            Some(role) => {
                self.text(role)?;
                Some(
                    self.known_names(
                        role,
                        str::to_owned,
                        &names,
                        "unknown role",
                        "name one of `roles`",
                    )
                    .pop()?,
                )
            }
            None => None,
        };
        let previous = Previous {
            program: self.text(program)?.trim().replace("{here}/", "./"),
            role,
            downgrade: self.is_set(downgrade),
        };
        let first_process = |node: &str| description.server_spec(node).start.into_iter().next();
        let programs = |role: &str| first_process(role).map(|it| it.command.programs());
        if previous.role.is_none()
            && let Some(other) = names.iter().find(|it| programs(it) != programs(names[0]))
        {
            self.errors.error_with_help(
                entry.value.span,
                "the roles run different programs",
                format!("name the role: previous: {{program: …, role: {other}}}"),
            );
        }
        let node = previous.role.as_deref().unwrap_or("s1");
        let mut one = Description {
            servers: description.server_spec(node),
            only: Default::default(),
            ..description.clone()
        };
        if let Err(unmarked) = one.replace_program(&first_process(node)?.name, &previous.program) {
            self.reject_unmarked(program, &unmarked);
        }
        Some(previous)
    }

    pub(in crate::plan::lower) fn release(&mut self, entry: RawEntry) -> Option<Release> {
        const NAMES: [(&str, Release); 2] = [
            ("current", Release::Current),
            ("previous", Release::Previous),
        ];
        let release = self.one_of(entry, &NAMES, "not a release", "write previous or current")?;
        self.check_release(entry, release);
        Some(release)
    }

    /// Rejects a named node or process to which `previous` does not apply.
    pub(in crate::plan::lower) fn check_release_target(&mut self, node: Option<RawEntry>) {
        let description = self
            .system
            .as_ref()
            .and_then(|it| it.description())
            .filter(|it| it.previous.is_some());
        let Some((node, description)) = node.zip(description) else {
            return;
        };
        for target in node
            .value
            .text()
            .unwrap_or_default()
            .split(',')
            .map(str::trim)
        {
            let (server, process) = target
                .split_once('/')
                .map_or((target, None), |(server, process)| (server, Some(process)));
            let first = description.server_spec(server).start.into_iter().next();
            let is_named = self.names.is_server(server)
                || description.role(server).is_some()
                || description.sidecars.contains_key(server);
            if process
                .zip(first)
                .is_some_and(|(process, first)| process != first.name)
                || (is_named
                    && description
                        .replacement(server, Release::Previous.placeholder())
                        .is_none())
            {
                self.errors.error_with_help(
                    node.value.span,
                    format!("{target} has no previous release"),
                    "`previous` applies to the first process of each server of its role",
                );
            }
        }
    }

    /// Rejects an upgrade to the release that all servers run anyway.
    pub(in crate::plan::lower) fn check_upgrades(&mut self, plan: &Plan, faults: Option<RawEntry>) {
        let upgrade = FaultEffect::Upgrade(Release::Current.placeholder().to_owned());
        if let Some(faults) = faults
            && plan.release.is_current()
            && plan.faults.iter().any(|it| it.spec.effect() == upgrade)
            && plan.replacement_programs().is_empty()
        {
            self.errors.error_with_help(
                faults.key.span,
                "the servers already run the current release",
                "start them from the previous one: release: previous",
            );
        }
    }

    /// Checks that the description has this release.
    pub(in crate::plan::lower) fn check_release(&mut self, entry: RawEntry, release: Release) {
        let description = self.system.as_ref().and_then(|it| it.description());
        if !release.is_current() && description.is_some_and(|it| it.previous.is_none()) {
            self.errors.error_with_help(
                entry.value.span,
                "the system has no previous release",
                "name it in the system description: previous: ./kv-old",
            );
        }
    }
}
