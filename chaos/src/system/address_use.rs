//! Finds the roles that nothing connects to, such as the workers of a queue.

use super::{Command, Description, Host, Placeholders, ReadinessProbe, ServerSpec};

/// The texts of a node that may hold an address.
fn texts_of(spec: ServerSpec) -> Vec<String> {
    let processes = spec.start.into_iter();
    let processes = processes.chain(spec.restart.into_iter().flatten());
    let probes = spec.ready.into_iter().filter_map(|probe| match probe {
        ReadinessProbe::Run(command) => Some(command),
        _ => None,
    });
    let hooks = spec.options.post_start.into_iter().map(|hook| hook.run);
    let commands = processes.map(|process| process.command);
    let commands = commands.chain(spec.prepare).chain(probes).chain(hooks);
    let files = spec.files.into_iter().chain(spec.files_once);
    (commands.flat_map(|Command(args)| args))
        .chain(files.map(|file| file.text))
        .chain(spec.env.into_values())
        .collect()
}

/// Whether a node is given a name, an address or a port for its callers, whose scripts and images cannot be searched.
fn declares_address(spec: &ServerSpec) -> bool {
    let (container, options) = (&spec.container, &spec.options);
    !container.names.is_empty()
        || container.hostname.is_some()
        || container.address.is_some()
        || !options.extra_addresses.is_empty()
        || !options.publish.is_empty()
}

impl Description {
    /// Whether a server need not listen to be ready: it has no `ready`, and no command, client, sidecar or other role uses an
    /// address of its role.
    pub fn may_not_listen(&self, server: &str) -> bool {
        let role = self.role_of(server);
        self.server_spec(server).ready.is_empty()
            && role.is_some_and(|role| !self.is_address_used(&role.name))
    }

    /// Expands every text with names in place of addresses, so that lists and literal host names are covered too.
    fn is_address_used(&self, role: &str) -> bool {
        let host = |name: &String| Host {
            name: name.clone(),
            ip: name.clone(),
        };
        let layout = self.layout(self.default_size());
        let servers = layout.roles.iter().flat_map(|group| &group.servers);
        let servers = Vec::from_iter(servers.map(host));
        let members = layout.find(role).map_or(&[][..], |group| &group.servers);
        let uses = |node: &Host, own: Option<&Host>, texts: &[String]| {
            let placeholders = Placeholders {
                takes_shortcuts: false,
                only: None,
                description: self,
                servers: &servers,
                absent: &[],
                newcomers: &[],
                uses_names: false,
                node,
                dir: "",
                own,
                concurrency: 1,
                workload: Default::default(),
                secret: &|_| Some(String::new()),
            };
            let is_separator = |ch: char| !ch.is_alphanumeric() && !"-_.".contains(ch);
            // A directory may have the name of a server.
            let texts = texts.iter().map(|text| text.replace("{here}", ""));
            let mut expanded = texts.filter_map(|text| placeholders.expand(&text).ok());
            expanded.any(|text| {
                let mut words = text.split(is_separator);
                words.any(|word| members.iter().any(|name| name == word))
            })
        };
        let mut of_clients = self.client.0.clone();
        of_clients.extend(self.servers.env.values().cloned());
        of_clients.extend(self.once_ready.iter().flat_map(|command| command.0.clone()));
        for command in &self.commands.named {
            of_clients.extend(command.run.0.iter().cloned());
            of_clients.extend(command.settings.env.values().cloned());
        }
        let client = host(&String::new());
        let mut assigned = layout.client_servers().into_iter().map(host);
        let sidecars = self.sidecars.keys().map(host);
        let others = servers.iter().filter(|own| !members.contains(&own.name));
        let mut others = others.cloned().chain(sidecars);
        (members.iter()).any(|member| declares_address(&self.server_spec(member)))
            || assigned.any(|own| uses(&client, Some(&own), &of_clients))
            || others.any(|node| uses(&node, None, &texts_of(self.server_spec(&node.name))))
    }
}
