//! Expands placeholders such as `{ip}` for one node.

use super::BuiltIn;
use super::{Description, Group, SecretReference, UNMASKED};
use crate::workload::{Model, ModelExt};

/// The placeholder for `{`.
const BRACE: &str = "brace";
/// The placeholder for the address at which other nodes find a node.
const NAME_OR_IP: &str = "name_or_ip";

/// The value of `{shared}`: the path of a cluster's shared directory in every host and image.
pub const SHARED_DIR: &str = "/run/paxosctl-shared/data";

/// Escapes braces so that expansion leaves the text unchanged, as for `${i}` in an imported script.
pub fn escape_braces(text: &str) -> String {
    text.replace('{', &format!("{{{BRACE}}}"))
}

/// Reverses [`escape_braces`].
pub(crate) fn unescape_braces(text: &str) -> String {
    text.replace(&escape_braces("{"), "{")
}

/// A node's name and address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    pub name: String,
    pub ip: String,
}

/// The context in which placeholders are expanded.
#[derive(Clone)]
pub struct Placeholders<'a> {
    pub description: &'a Description,
    /// All servers, in their order.
    pub servers: &'a [Host],
    /// The servers that may not be members.
    pub absent: &'a [String],
    /// The servers that have yet to join. Other servers are not told of them.
    pub newcomers: &'a [String],
    /// Whether addresses may change, so that other nodes are given by name.
    pub uses_names: bool,
    /// The node that the text is for.
    pub node: &'a Host,
    /// The node's directory.
    pub dir: &'a str,
    /// For a client, the server that it is assigned to.
    pub own: Option<&'a Host>,
    /// The server to which the lists that hold it are narrowed.
    pub only: Option<&'a Host>,
    /// Number of concurrent operations of a client: `{concurrency}`.
    pub concurrency: u32,
    /// The value of `{workload}`.
    pub workload: Model,
    /// The value of `{shortcuts}`.
    pub takes_shortcuts: bool,
    /// Looks up a variable of the caller's environment for `{secret:NAME}`.
    pub secret: &'a dyn Fn(&str) -> Option<String>,
}

impl Placeholders<'_> {
    /// Expands the placeholders in `text`. Braces without a placeholder are literal.
    ///
    /// # Errors
    /// A secret is not set in the caller's environment.
    pub fn expand(&self, text: &str) -> Result<String, String> {
        self.expand_at(text, self.node, 0)
    }

    fn expand_at(&self, text: &str, node: &Host, depth: u8) -> Result<String, String> {
        let mut filled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find('{') {
            filled.push_str(&rest[..start]);
            rest = &rest[start..];
            let placeholder = rest.find('}').map(|end| &rest[1..end]);
            match placeholder
                .map(|placeholder| self.value(placeholder, node, depth))
                .transpose()?
            {
                Some(Some(value)) => {
                    filled.push_str(&value);
                    rest = &rest[placeholder.unwrap_or_default().len() + 2..];
                    // `{ip}:7000`, as in the probes of built-in clients.
                    if let Some(after) = rest
                        .strip_prefix(':')
                        .filter(|_| matches!(placeholder, Some("ip" | NAME_OR_IP)))
                    {
                        let digits = after.find(|ch: char| !ch.is_ascii_digit());
                        let (port, after) = after.split_at(digits.unwrap_or(after.len()));
                        filled += &format!(":{}", self.port_of(node, port));
                        rest = after;
                    }
                }
                _ => {
                    filled.push('{');
                    rest = &rest[1..];
                }
            }
        }
        filled.push_str(rest);
        Ok(filled)
    }

    fn is_known(&self, server: &Host) -> bool {
        server == self.node
            || !self.newcomers.contains(&server.name)
            || !self.servers.contains(self.node)
    }

    fn narrow<'h>(&self, servers: impl Iterator<Item = &'h Host>) -> Vec<&'h Host> {
        let mut servers = Vec::from_iter(servers);
        if let Some(only) = self.only.filter(|only| servers.contains(only)) {
            servers.retain(|server| *server == only);
        }
        servers
    }

    fn name_or_ip(&self, host: &Host) -> String {
        if self.uses_names {
            &host.name
        } else {
            &host.ip
        }
        .clone()
    }

    /// The port on which `host` listens for what the description calls `port`. A server's own `port` replaces the port
    /// that clients use, and no other.
    fn port_of(&self, host: &Host, port: &str) -> String {
        let overrides = self.description.only.get(&host.name);
        let own = overrides.and_then(|overrides| overrides.options.port);
        let own = own.or_else(|| {
            let is_server = self.servers.iter().any(|server| server.name == host.name);
            let role = self.description.role_of(&host.name);
            let of_role = role.and_then(|role| self.description.only.get(&role.name)?.options.port);
            of_role.or(self.description.servers.options.port.filter(|_| is_server))
        });
        let is_client_port = |_: &u16| {
            let used = [format!("{{server:{port}}}"), format!("{{servers:{port}}}")];
            let mut args = self.description.client.0.iter();
            args.any(|arg| used.iter().any(|used| arg.contains(used)))
        };
        own.filter(is_client_port)
            .map_or_else(|| port.to_owned(), |own| own.to_string())
    }

    /// The value of a word in braces; `None` if it is not a placeholder.
    fn value(&self, placeholder: &str, node: &Host, depth: u8) -> Result<Option<String>, String> {
        let index = self
            .servers
            .iter()
            .position(|server| server.name == node.name);
        let addresses = |servers: &mut dyn Iterator<Item = &Host>, port: &str| {
            let all = self
                .narrow(servers.filter(|host| self.is_known(host)))
                .into_iter()
                .map(|host| format!("{}:{}", self.name_or_ip(host), self.port_of(host, port)));
            all.collect::<Vec<_>>().join(",")
        };
        Ok(Some(match placeholder {
            "name" => node.name.clone(),
            "ip" => node.ip.clone(),
            NAME_OR_IP => self.name_or_ip(node),
            "dir" => self.dir.to_owned(),
            "concurrency" => self.concurrency.to_string(),
            "shortcuts" => self.takes_shortcuts.to_string(),
            "workload" => {
                // Probes know only the workloads of clients.
                let mut models = [&self.workload]
                    .into_iter()
                    .chain(&self.description.workloads);
                let model = models.find(|model| !model.spec().runs_commands);
                model.copied().unwrap_or_default().as_str().to_owned()
            }
            "here" => self.description.here.display().to_string(),
            // A client's number is 0.
            "i" => {
                let offset = usize::from(self.description.part_offset(&node.name));
                index.map_or(0, |index| index + 1 - offset).to_string()
            }
            _ => {
                if let Some(program) = placeholder.strip_prefix("program:") {
                    return Ok(Some(self.description.program(program)));
                }
                let layout = self.description.layout(self.servers.len() as u16);
                let own_group = layout.group_of(&node.name);
                let members = |group: &Group| -> Vec<&Host> {
                    let servers = self.servers.iter();
                    servers
                        .filter(|server| group.contains(&server.name))
                        .collect()
                };
                if let Some(list) = self
                    .description
                    .lists
                    .get(placeholder)
                    .filter(|_| depth < 4)
                {
                    let scope = self.description.list_scope(placeholder);
                    let each = self.servers.iter().filter(|server| self.is_known(server));
                    let each =
                        each.filter(|server| scope.includes(&server.name, &node.name, &layout));
                    let each = each.filter(|server| {
                        !scope.members || *server == node || !self.absent.contains(&server.name)
                    });
                    let each = self
                        .narrow(each)
                        .into_iter()
                        .map(|server| self.expand_at(&list.each, server, depth + 1));
                    return Ok(Some(each.collect::<Result<Vec<_>, _>>()?.join(&list.join)));
                }
                // Without roles or shards these words are text, as they were before roles existed.
                if let Some(group) = own_group.filter(|_| layout.is_structured) {
                    let role = layout.find(&group.role).unwrap_or(group);
                    let rank = role.servers.iter().position(|name| *name == node.name);
                    match placeholder {
                        "role" => return Ok(Some(group.role.clone())),
                        "rank" => return Ok(rank.map(|index| (index + 1).to_string())),
                        "shard" => return Ok(Some(group.shard.unwrap_or(1).to_string())),
                        _ => {}
                    }
                }
                // A description's own list of this name takes precedence.
                if placeholder == "shared" {
                    return Ok(Some(SHARED_DIR.to_owned()));
                }
                if placeholder == BRACE {
                    return Ok(Some("{".to_owned()));
                }
                if let Some((name, part @ ("ip" | NAME_OR_IP))) = placeholder.rsplit_once('.') {
                    if name == "server" {
                        return self.value(part, self.own.unwrap_or(node), depth);
                    }
                    let group = layout.find(name).filter(|_| layout.is_structured);
                    let first = group.and_then(|group| group.servers.first());
                    let name = first.map_or(name, String::as_str);
                    let server = self.servers.iter().find(|server| server.name == name);
                    return server.map_or(Ok(None), |server| self.value(part, server, depth));
                }
                let Some((kind, argument)) = placeholder.split_once(':') else {
                    return Ok(None);
                };
                let is_port = argument.parse::<u16>().is_ok();
                match kind {
                    "servers" if is_port => {
                        let servers = self.servers.iter();
                        addresses(
                            &mut servers.filter(|it| layout.serves_clients(&it.name)),
                            argument,
                        )
                    }
                    "others" if is_port => {
                        let others =
                            own_group.map_or_else(|| self.servers.iter().collect(), members);
                        let others = others.into_iter();
                        addresses(
                            &mut others.filter(|server| server.name != node.name),
                            argument,
                        )
                    }
                    "server" if is_port => {
                        let own = self.own.unwrap_or(node);
                        format!("{}:{}", self.name_or_ip(own), self.port_of(own, argument))
                    }
                    "bundled" => {
                        return Ok(BuiltIn::bundled_file(argument)
                            .map(|file| format!("{}/{}", BuiltIn::BUNDLED_DIR, file.name)));
                    }
                    "secret" => {
                        (self.secret)(argument.trim_start_matches(UNMASKED)).ok_or_else(|| {
                            let problem = SecretReference::parse(argument).describe_missing();
                            format!("{problem}; the system description needs it")
                        })?
                    }
                    _ => {
                        let group = if kind == "shard" {
                            own_group
                        } else {
                            layout.find(kind)
                        };
                        match group.filter(|_| is_port && layout.is_structured) {
                            Some(group) => addresses(&mut members(group).into_iter(), argument),
                            None => return Ok(None),
                        }
                    }
                }
            }
        }))
    }
}
