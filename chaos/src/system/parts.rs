//! Parts: descriptions that are embedded in another as roles, as by `roles: {db: {use: postgres}}`.
//!
//! Embedding renames the part's servers, roles and lists in all of its texts. The result is an ordinary description
//! with roles, which a saved run holds in full. Only [`Part`] remains, for what renaming cannot express.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::{
    ALL_SERVERS, ClientAccess, Command, CommandRole, Description, ListScope, Membership, Overrides,
    Role, SafeTarget, ServerNames, StartCondition,
};
use crate::fault::KINDS;

/// The marker of a role that belongs to a part. Such a role takes nothing from the `servers` of the whole system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Part {
    /// The part's first role. `{i}`, and a number that a leader probe prints, count from its first server.
    pub first: String,
    /// The part's `once_ready`, which runs on one server even if the role has shards.
    pub once_ready: Option<Command>,
    /// The login with which the part's probes and actions connect.
    pub access: ClientAccess,
}

/// The name that a role of a part has in the whole system. `None` stands for its main role.
pub(crate) fn part_role(part: &str, role: Option<&str>) -> String {
    role.map_or(part.to_owned(), |role| format!("{part}-{role}"))
}

/// A description whose names are those of the system that it is a part of.
pub(crate) struct EmbeddedPart {
    name: String,
    pub roles: Vec<Role>,
    description: Description,
}

/// The substitutions that embed a part's texts.
struct Renaming {
    /// The number of servers before the part, and in it.
    offset: u16,
    count: u16,
    /// The new name of each role.
    roles: BTreeMap<String, String>,
    /// The roles that `{servers:…}` covers.
    serving: Vec<String>,
    /// The text that replaces a placeholder without an argument.
    placeholders: BTreeMap<String, String>,
}

impl Renaming {
    fn node(&self, name: &str) -> String {
        let number = ServerNames::FromS1.number(name);
        match number.filter(|number| (1..=self.count).contains(number)) {
            Some(number) => format!("s{}", number + self.offset),
            None => self.roles.get(name).map_or(name, String::as_str).to_owned(),
        }
    }

    fn placeholder(&self, inside: &str) -> Option<String> {
        if let Some(text) = self.placeholders.get(inside) {
            return Some(text.clone());
        }
        let (head, rest) = inside.split_at(inside.find([':', '.'])?);
        if head == ALL_SERVERS && rest.starts_with(':') {
            let each = self.serving.iter().map(|role| format!("{{{role}{rest}}}"));
            return Some(Vec::from_iter(each).join(","));
        }
        Some(format!("{{{}{rest}}}", self.node(head)))
    }

    /// Renames the placeholders of a text, and the servers that it names as words of their own.
    fn text(&self, text: &str) -> String {
        let is_word = |ch: char| ch.is_alphanumeric() || "_-.".contains(ch);
        let (mut renamed, mut rest) = (String::new(), text);
        while let Some(first) = rest.chars().next() {
            let inside = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
            let inside = inside.filter(|(name, _)| name.chars().all(|ch| is_word(ch) || ch == ':'));
            if let Some((inside, after)) = inside
                && let Some(text) = self.placeholder(inside)
            {
                renamed += &text;
                rest = after;
                continue;
            }
            let length = rest.find(|ch| !is_word(ch)).unwrap_or(rest.len());
            let (word, after) = rest.split_at(length.max(first.len_utf8()));
            // Neither a variable, nor a file, nor `s3://`. The directory of a server is `/run/s1`.
            let is_file = renamed.ends_with('/') && !renamed.ends_with("//");
            let is_other = (is_file && !renamed.ends_with("/run/"))
                || renamed.ends_with('$')
                || after.starts_with("://");
            match is_other || self.roles.contains_key(word) {
                true => renamed += word,
                false => renamed += &self.node(word),
            }
            rest = after;
        }
        renamed
    }

    fn texts(&self, value: &mut Json) {
        match value {
            Json::String(text) => *text = self.text(text),
            Json::Array(items) => items.iter_mut().for_each(|item| self.texts(item)),
            Json::Object(map) => map.values_mut().for_each(|item| self.texts(item)),
            _ => {}
        }
    }

    fn dependencies(&self, settings: &mut Overrides) {
        let rename = |(node, until): (String, _)| (self.node(&node), until);
        settings.waits_for = (std::mem::take(&mut settings.waits_for).into_iter())
            .map(rename)
            .collect();
        // A server's name is a text, and is renamed with the others.
        if let Some(role) = settings
            .after
            .as_ref()
            .and_then(|node| self.roles.get(node))
        {
            settings.after = Some(role.clone());
        }
    }
}

impl EmbeddedPart {
    /// Renames a description for the role `name`, whose first server comes after `offset` others.
    pub fn new(name: &str, offset: u16, mut part: Description, serves: bool) -> EmbeddedPart {
        let is_sharded = part.is_sharded();
        let mut roles = part.server_groups.clone();
        for role in &mut roles {
            let spec = part.server_spec(&role.name);
            role.ready_within = Some(spec.ready_within);
            part.only.insert(role.name.clone(), spec.into());
        }
        let main = roles.iter().position(|role| !role.is_internal).unwrap_or(0);
        let names = roles.iter().enumerate().map(|(index, role)| {
            let own = (index != main).then_some(role.name.as_str());
            (role.name.clone(), part_role(name, own))
        });
        let mut renaming = Renaming {
            offset,
            count: part.server_count().unwrap_or(1),
            roles: names.collect(),
            serving: Vec::new(),
            // The workload of the whole system may be one that the part's probes do not know.
            placeholders: (part.workloads.first().into_iter())
                .map(|model| ("workload".to_owned(), model.as_str().to_owned()))
                .collect(),
        };
        let first = renaming.node(&roles[0].name);
        for (index, role) in roles.iter_mut().enumerate() {
            role.name = renaming.node(&role.name);
            let own = role.part.take();
            let own = own.map(|own| (renaming.node(&own.first), own.once_ready, own.access));
            let (first, once_ready, access) =
                own.unwrap_or((first.clone(), None, part.client_access.clone()));
            role.part = Some(Part {
                first,
                once_ready: (part.once_ready.take_if(|_| index == main)).or(once_ready),
                access,
            });
            if !role.is_internal {
                renaming.serving.push(role.name.clone());
                let leader = part.leader.as_ref().filter(|_| !is_sharded);
                role.leader = role.leader.take().or(leader.map(|probe| probe.run.clone()));
                role.position = role.position.take().or(part.position.clone());
            }
            role.is_internal |= !serves;
        }
        part.server_groups = roles;
        part.rename_lists(name, &mut renaming);
        let only = std::mem::take(&mut part.only).into_iter();
        let is_used = |node: &str| ServerNames::FromS1.number(node) <= Some(renaming.count);
        part.only = (only.filter(|(node, _)| is_used(node)))
            .map(|(node, settings)| (renaming.node(&node), settings))
            .collect();
        let sidecars = part.sidecars.values_mut().map(|own| &mut own.settings);
        for settings in part.only.values_mut().chain(sidecars) {
            renaming.dependencies(settings);
        }
        // The setup of a part runs as soon as the part is ready.
        for command in &mut part.commands.named {
            let after = &mut command.settings.after;
            for name in after.iter_mut() {
                *name = renaming.roles.get(name).unwrap_or(name).clone();
            }
            if after.is_empty() && command.role == CommandRole::Setup {
                after.extend(part.server_groups.iter().map(|role| role.name.clone()));
            }
        }
        // Only a cluster without roles can grow.
        let operator = &mut part.operator;
        operator.actions.retain(|name, action| {
            let grows = matches!(
                action.membership,
                Some(Membership::Learner(_) | Membership::Promote)
            );
            if grows {
                part.steps.remove(name);
            }
            !grows
        });
        let roles = operator.actions.values_mut().map(|action| &mut action.role);
        for role in roles.chain(part.previous.iter_mut().map(|previous| &mut previous.role)) {
            *role = Some(
                role.as_ref()
                    .map_or(name.to_owned(), |own| renaming.node(own)),
            );
        }
        let mut json = serde_json::to_value(&part).expect("a description is serializable");
        renaming.texts(&mut json);
        let description: Description = serde_json::from_value(json).expect("only texts changed");
        EmbeddedPart {
            name: name.to_owned(),
            roles: description.server_groups.clone(),
            description,
        }
    }

    /// Makes all servers of the part wait for these nodes.
    pub fn wait_for(&mut self, awaited: &BTreeMap<String, StartCondition>) {
        for role in self.roles.iter().filter(|_| !awaited.is_empty()) {
            let settings = self.description.only.entry(role.name.clone()).or_default();
            settings.waits_for.extend(awaited.clone());
        }
    }

    /// A sidecar of this part whose name the system or another part uses for a different one.
    pub fn conflicting_sidecar(&self, system: &Description, parts: &[Self]) -> Option<&String> {
        let others = parts.iter().map(|part| &part.description).chain([system]);
        let mut others = others.flat_map(|other| &other.sidecars);
        others.find_map(|(name, other)| {
            let (name, own) = self.description.sidecars.get_key_value(name)?;
            (own != other).then_some(name)
        })
    }

    /// `name`, with the part's name in front if it is taken.
    fn free_name(&self, name: &str, is_taken: bool) -> String {
        match is_taken {
            true => part_role(&self.name, Some(name)),
            false => name.to_owned(),
        }
    }
}

impl Description {
    /// The number of servers before the part that a server belongs to; 0 outside parts.
    pub fn part_offset(&self, server: &str) -> u16 {
        let Some(part) = self.role_of(server).and_then(|role| role.part) else {
            return 0;
        };
        let roles = self.server_groups.iter();
        let before = roles.take_while(|role| role.name != part.first);
        before.filter_map(|role| role.count).sum()
    }

    /// Limits a part's lists to its roles. A list of all its servers becomes one list for each role.
    fn rename_lists(&mut self, part: &str, renaming: &mut Renaming) {
        let mut scopes = std::mem::take(&mut self.list_scopes);
        for (name, list) in std::mem::take(&mut self.lists) {
            let scope = scopes.remove(&name).unwrap_or_default();
            let covered = match &scope.of {
                Some(role) => vec![(part.to_owned(), renaming.node(role))],
                None => (self.server_groups.iter())
                    .map(|role| (role.name.clone(), role.name.clone()))
                    .collect(),
            };
            let mut placeholders = Vec::new();
            for (prefix, role) in covered {
                let name = format!("{}_{name}", prefix.replace('-', "_"));
                placeholders.push(format!("{{{name}}}"));
                self.lists.insert(name.clone(), list.clone());
                let of = Some(role);
                let scope = ListScope {
                    of,
                    ..scope.clone()
                };
                self.list_scopes.insert(name, scope);
            }
            let text = placeholders.join(&list.join);
            renaming.placeholders.insert(name, text);
        }
    }

    /// Adds everything of the parts but their roles. What the system itself says takes precedence.
    pub(crate) fn embed(&mut self, parts: Vec<EmbeddedPart>) {
        self.limit_faults(&parts);
        for part in parts {
            self.embed_actions(&part);
            let own = part.description.clone();
            for (node, mut settings) in own.only {
                settings.merge(self.only.remove(&node).unwrap_or_default());
                self.only.insert(node, settings);
            }
            self.lists.extend(own.lists);
            self.list_scopes.extend(own.list_scopes);
            self.sidecars.extend(own.sidecars);
            self.add_required(own.needs);
            self.previous = self.previous.take().or(own.previous);
            for (name, event) in own.events.named {
                let free = part.free_name(&name, self.events.named.contains_key(&name));
                let events = &mut self.events;
                (events.required).extend(own.events.required.contains(&name).then(|| free.clone()));
                (events.forbidden)
                    .extend(own.events.forbidden.contains(&name).then(|| free.clone()));
                events.named.insert(free, event);
            }
            for mut command in own.commands.named.into_iter().rev() {
                let is_taken = self.commands.role_of(&command.name).is_some();
                command.name = part.free_name(&command.name, is_taken);
                // The system's own setup may rely on that of a part.
                self.commands.named.insert(0, command);
            }
        }
    }

    fn embed_actions(&mut self, part: &EmbeddedPart) {
        // A system has one action that adds servers.
        let may_change_members = !self.operator.can_add();
        for (name, command) in &part.description.steps {
            let free = part.free_name(name, self.steps.contains_key(name));
            if let Some(mut action) = part.description.operator.actions.get(name).cloned() {
                if action.membership.is_some() && !may_change_members {
                    continue;
                }
                let role = action.role.as_ref().and_then(|role| self.role(role));
                let has_leader = role.is_some_and(|role| role.leader.is_some());
                action.safe = (action.safe).filter(|safe| has_leader || *safe == SafeTarget::Any);
                self.operator.actions.insert(free.clone(), action);
            }
            self.steps.insert(free, command.clone());
        }
    }

    /// Unless the system says otherwise, it survives only the faults that all of its parts survive.
    fn limit_faults(&mut self, parts: &[EmbeddedPart]) {
        let parts = parts.iter().map(|part| &part.description);
        if self.survives != Default::default() {
            return;
        }
        let claimed = KINDS.iter().filter(|kind| kind.survives.is_some());
        let claimed = Vec::from_iter(claimed.filter(|kind| self.survives.claims(kind, false)));
        let survived = claimed.iter().filter(|kind| {
            let mut parts = parts.clone();
            parts.all(|part| part.survives.claims(kind, !part.crash.may_lose.is_zero()))
        });
        let survived = Vec::from_iter(survived.map(|kind| kind.name.to_owned()));
        self.survives.faults = (survived.len() < claimed.len()).then_some(survived);
        self.survives.spare_majority = parts.clone().any(|part| part.survives.spare_majority);
    }
}
