//! Serializes a plan's system: a built-in system by its name and overrides, any other in full.

use std::collections::BTreeMap;

use super::faults::name_in;
use super::roles;
use super::text::{YamlMap, list, quoted, scalar};
use crate::plan::Plan;
use crate::plan::shell::join_words;
use crate::system::{
    ClientAccess, Command, Container, CrashSettings, Description, FileTemplate, HealthTiming, Hook,
    LatencyDistribution, LogKind, MaelstromConfig, MountMode, NodeOptions, Overrides, Process,
    ReadinessProbe, ServerSpec, SessionScope, SidecarLifetime, StartCondition, StopSignal, Support,
    System, Topology, UidMode, builtin,
};
use crate::units::format_duration;

/// Emits `system`, `workload` and `claims`; nothing for the chat.
pub(super) fn lines(plan: &Plan) -> String {
    let System::Described(description) = &plan.system else {
        return String::new();
    };
    if let Some(config) = &description.maelstrom {
        return emit_maelstrom(description, config) + &emit_claims(plan);
    }
    let is_built_in = builtin(&description.name)
        .and_then(|known| known.description().ok())
        .is_some_and(|mut known| {
            roles::resize_like(&mut known, description);
            // The claim depends on the plan's workload, so ignore it here.
            let claims = description.claims;
            Description { claims, ..known } == **description
        });
    let mut text = match &description.used {
        Some(used) => format!("system: {used}\n"),
        None if is_built_in => format!("system: {}\n", scalar(&description.name)),
        None => format!("system:\n{}", emit_description(description)),
    };
    if description.workloads.first() != Some(&plan.workload) {
        text += &format!("workload: {}\n", plan.workload.as_str());
    }
    text + &emit_claims(plan)
}

fn emit_claims(plan: &Plan) -> String {
    plan.claims.map_or(String::new(), |claims| {
        format!("claims: {}\n", claims.as_str())
    })
}

fn emit_maelstrom(description: &Description, config: &MaelstromConfig) -> String {
    let mut map = YamlMap::default();
    let start = description.servers.start.first();
    if let Some(Process {
        command: Command(words),
        ..
    }) = start
    {
        let mut words = words.clone();
        if let Some(program) = words.first_mut() {
            // Resolve the path, since the plan may be written to another directory.
            *program = description.program(program);
        }
        map.put("maelstrom", quoted(&join_words(&words)));
    }
    if !config.latency.is_zero() {
        map.put("latency", format_duration(config.latency));
    }
    let spread = Some(config.spread).filter(|spread| *spread != LatencyDistribution::default());
    map.put_some(
        "spread",
        spread.and_then(|one| name_in(&LatencyDistribution::NAMES, one)),
    );
    if config.topology != Topology::default() {
        map.put("topology", config.topology.as_str().to_owned());
    }
    if !config.consistency.is_empty() {
        map.put("consistency", list(&config.consistency));
    }
    if config.from_n1 {
        map.put("first", "n1".to_owned());
    }
    let number = |max: u64| max.to_string();
    map.put_some(
        "max_txn_length",
        config.max_txn_length.map(u64::from).map(number),
    );
    map.put_some("max_writes_per_key", config.max_writes_per_key.map(number));
    if config.fast {
        map.put("fast", "true".to_owned());
    }
    if !config.log.is_empty() {
        let logged = config.log.iter();
        let words = logged.filter_map(|one| name_in(&LogKind::NAMES, *one));
        map.put("log", list(&words.collect::<Vec<_>>()));
    }
    let workload = config.workload.as_str();
    format!("system: {}\nworkload: {workload}\n", map.flow())
}

/// Emits a block with one line per key of the description and of its `servers`.
fn emit_description(description: &Description) -> String {
    let Description {
        name,
        about,
        used: _,
        here,
        needs,
        servers,
        server_groups: _,
        only,
        sidecars,
        lists,
        list_scopes: _,
        once_ready,
        leader,
        position,
        steps,
        operator,
        client,
        client_access,
        commands,
        supports,
        workloads,
        claims,
        survives,
        events,
        previous,
        crash,
        sessions,
        maelstrom: _,
    } = description;
    let mut map = YamlMap::default();
    map.put("name", scalar(name));
    if !about.is_empty() {
        map.put("about", quoted(about));
    }
    map.put("here", quoted(&here.display().to_string()));
    let needs = needs.iter().map(|need| {
        let install = need.install.as_deref();
        (&need.program, install.map_or("~".to_owned(), quoted))
    });
    put_map(&mut map, "needs", needs);
    let lists = lists.iter().map(|(name, list)| {
        let (each, join) = (quoted(&list.each), quoted(&list.join));
        let scope = roles::list_scope(&description.list_scope(name));
        (name, format!("{{each: {each}, join: {join}{scope}}}"))
    });
    put_map(&mut map, "lists", lists);
    let mut shared = spec_map(servers);
    roles::put_size(&mut shared, description);
    let inner = shared.block().replace("\n  ", "\n    ");
    map.put("servers", format!("\n  {}", inner.trim_end()));
    map.put_some("roles", roles::block(description));
    let only = only
        .iter()
        .filter(|(name, _)| description.role(name).is_none());
    let only = only.map(|(server, overrides)| (server, overrides_map(overrides).flow()));
    put_map(&mut map, "only", only);
    let sidecars = sidecars.iter().map(|(name, service)| {
        let mut map = overrides_map(&service.settings);
        map.put_some(
            "runs",
            service
                .runs
                .and_then(|runs| name_in(&SidecarLifetime::NAMES, runs)),
        );
        (name, map.flow())
    });
    put_map(&mut map, "beside", sidecars);
    map.put_some("once_ready", once_ready.as_ref().map(command));
    let run = |command_line: &Command| format!("{{run: {}}}", command(command_line));
    map.put_some("leader", leader.as_ref().map(|leader| run(&leader.run)));
    map.put_some("position", position.as_ref().map(run));
    map.put_some(
        "digest",
        operator.digest.as_ref().map(super::operator::digest),
    );
    let steps = steps.iter();
    put_map(
        &mut map,
        "do",
        steps.map(|(name, step)| {
            (
                name,
                super::operator::action(step, operator.actions.get(name)),
            )
        }),
    );
    if !client.0.is_empty() {
        map.put("clients", clients_map(client, client_access).flow());
    }
    super::test_commands::put(&mut map, commands);
    if *supports != Support::default() {
        let mut inner = YamlMap::default();
        inner.put_some("delete", supports.delete.map(|it| it.to_string()));
        inner.put_some("remove", supports.remove.map(|it| it.to_string()));
        inner.put_some("bytes", supports.bytes.map(|it| it.to_string()));
        map.put("supports", inner.flow());
    }
    let names: Vec<&str> = workloads.iter().map(|model| model.as_str()).collect();
    map.put("workloads", list(&names));
    // A description without `claims` has the default, which cannot be written for transactions.
    if workloads.iter().any(|model| claims.applies_to(*model)) {
        map.put("claims", claims.as_str());
    }
    if *sessions == SessionScope::Client {
        map.put("sessions", "client");
    }
    let mut survived = YamlMap::default();
    survived.put_some("faults", survives.faults.as_ref().map(|names| list(names)));
    survived.put_some("spare", survives.spare_majority.then_some("majority"));
    map.put_some("survives", (!survived.is_empty()).then(|| survived.flow()));
    super::events::entries(events).for_each(|(key, value)| map.put(key, value));
    if let Some(previous) = previous {
        let mut inner = YamlMap::default();
        let upgrade = &previous.upgrade;
        inner.put_some("program", upgrade.program.as_deref().map(quoted));
        inner.put_some("image", upgrade.image.as_deref().map(quoted));
        let env = upgrade.env.iter().map(|(name, text)| (name, quoted(text)));
        put_map(&mut inner, "env", env);
        inner.put_some("role", previous.role.as_deref().map(quoted));
        inner.put_some("downgrade", previous.downgrade.then_some("true"));
        map.put("previous", inner.flow());
    }
    if *crash != CrashSettings::default() {
        let may_lose = format_duration(crash.may_lose);
        let servers = crash.servers;
        map.put(
            "crash",
            format!("{{servers: {servers}, may_lose: {may_lose}}}"),
        );
    }
    map.block()
}

/// Adds a nested map, unless it is empty.
pub(super) fn put_map<'a>(
    map: &mut YamlMap,
    key: &str,
    entries: impl Iterator<Item = (&'a String, String)>,
) {
    let mut inner = YamlMap::default();
    for (name, value) in entries {
        inner.put(&quoted(name), value);
    }
    if !inner.is_empty() {
        map.put(key, inner.flow());
    }
}

pub(super) fn command(Command(args): &Command) -> String {
    quoted(&join_words(args))
}

fn spec_map(spec: &ServerSpec) -> YamlMap {
    let mut map = overrides_map(&spec.clone().into());
    map.put("within", format_duration(spec.ready_within));
    map
}

pub(super) fn overrides_map(overrides: &Overrides) -> YamlMap {
    let mut map = YamlMap::default();
    map.put_some(
        "prepare",
        overrides.prepare.as_ref().map(|all| {
            if overrides.is_reusable {
                format!("{{run: {}, reuse: true}}", commands(all))
            } else {
                commands(all)
            }
        }),
    );
    map.put_some(
        "files_once",
        overrides.files_once.as_ref().map(|all| files(all)),
    );
    map.put_some("files", overrides.files.as_ref().map(|all| files(all)));
    map.put_some("start", overrides.start.as_ref().map(|all| processes(all)));
    map.put_some(
        "restart",
        overrides.restart.as_ref().map(|all| processes(all)),
    );
    map.put_some("env", overrides.env.as_ref().map(|all| texts(all.iter())));
    let mut awaited = overrides.waits_for.clone();
    match &overrides.after {
        Some(server) if awaited.is_empty() => map.put("after", server),
        after => awaited.extend(after.clone().map(|server| (server, StartCondition::Ready))),
    }
    let awaited = awaited.iter();
    let awaited = awaited.filter_map(|(node, until)| {
        Some((node, name_in(&StartCondition::NAMES, *until)?.to_owned()))
    });
    put_map(&mut map, "after", awaited);
    let ready = overrides.ready.as_ref().map(|all| {
        let all: Vec<String> = all.iter().map(emit_probe).collect();
        format!("[{}]", all.join(", "))
    });
    map.put_some("ready", ready);
    map.put_some(
        "stop",
        overrides
            .stop
            .and_then(|stop| name_in(&StopSignal::NAMES, stop)),
    );
    map.append(&container_map(&overrides.container));
    map.append(&options_map(&overrides.options));
    map
}

fn clients_map(client: &Command, access: &ClientAccess) -> YamlMap {
    let mut map = YamlMap::default();
    map.put("run", command(client));
    put_access(&mut map, access);
    map
}

pub(super) fn put_access(map: &mut YamlMap, access: &ClientAccess) {
    map.put_some("user", access.user.as_deref().map(quoted));
    map.put_some("password", access.password.as_deref().map(quoted));
    map.put_some("database", access.database.as_deref().map(quoted));
    put_env(map, &access.env);
    if let Some(tls) = &access.tls {
        let mut inner = YamlMap::default();
        inner.put_some("ca", tls.ca.as_deref().map(quoted));
        inner.put_some("cert", tls.cert.as_deref().map(quoted));
        inner.put_some("key", tls.key.as_deref().map(quoted));
        inner.put_some("server_name", tls.server_name.as_deref().map(quoted));
        map.put("tls", inner.flow());
    }
}

fn options_map(options: &NodeOptions) -> YamlMap {
    let NodeOptions {
        service,
        restart_policy,
        stop_grace_period,
        health,
        post_start,
        extra_hosts,
        domainname,
        networks,
        extra_addresses,
        publish,
        port,
        local_image,
        needs_operator,
        may_exit,
    } = options;
    let mut map = YamlMap::default();
    map.put_some("service", service.as_deref().map(quoted));
    let policy = restart_policy.map(|policy| quoted(&policy.to_string()));
    map.put_some("restart_policy", policy);
    map.put_some("stop_grace_period", stop_grace_period.map(format_duration));
    map.put_some("needs_operator", needs_operator.then(|| "true".to_owned()));
    map.put_some("may_exit", nonempty_list(may_exit));
    if *health != HealthTiming::default() {
        map.put("health", health_map(health).flow());
    }
    if !post_start.is_empty() {
        let hooks: Vec<String> = post_start.iter().map(emit_hook).collect();
        map.put("post_start", format!("[{}]", hooks.join(", ")));
    }
    let hosts = extra_hosts.iter();
    let hosts = hosts.filter_map(|(name, addresses)| Some((name, nonempty_list(addresses)?)));
    put_map(&mut map, "extra_hosts", hosts);
    map.put_some("domainname", domainname.as_deref().map(quoted));
    map.put_some("networks", nonempty_list(networks));
    map.put_some("extra_addresses", nonempty_list(extra_addresses));
    map.put_some("publish", nonempty_list(publish));
    map.put_some("port", port.map(|port| port.to_string()));
    if let Some(local) = local_image {
        let mut inner = YamlMap::default();
        inner.put("names", list(&local.names));
        inner.put_some("build", local.build.as_deref().map(quoted));
        inner.put_some("fallback", local.pull.then_some("registry"));
        map.put("local_image", inner.flow());
    }
    map
}

fn health_map(health: &HealthTiming) -> YamlMap {
    let mut map = YamlMap::default();
    for (key, duration) in [
        ("interval", health.interval),
        ("timeout", health.timeout),
        ("start_period", health.start_period),
        ("start_interval", health.start_interval),
    ] {
        map.put_some(key, duration.map(format_duration));
    }
    map.put_some("retries", health.retries.map(|count| count.to_string()));
    map
}

fn emit_hook(hook: &Hook) -> String {
    let mut map = YamlMap::default();
    map.put("run", command(&hook.run));
    map.put_some("user", hook.user.as_deref().map(quoted));
    map.put_some("workdir", hook.workdir.as_deref().map(quoted));
    put_env(&mut map, &hook.env);
    map.flow()
}

pub(super) fn put_env(map: &mut YamlMap, env: &BTreeMap<String, String>) {
    let variables = env.iter().map(|(name, value)| (name, quoted(value)));
    put_map(map, "env", variables);
}

fn nonempty_list(items: impl IntoIterator<Item = impl ToString>) -> Option<String> {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    (!items.is_empty()).then(|| list(&items))
}

pub(super) fn container_map(container: &Container) -> YamlMap {
    let Container {
        image,
        entrypoint,
        volumes,
        mounts,
        user,
        workdir,
        ids,
        hostname,
        names,
        address,
    } = container;
    let mut map = YamlMap::default();
    for (key, text) in [
        ("image", image),
        ("user", user),
        ("workdir", workdir),
        ("hostname", hostname),
    ] {
        map.put_some(key, text.as_deref().map(quoted));
    }
    for (key, all) in [("volumes", volumes), ("names", names)] {
        map.put_some(key, (!all.is_empty()).then(|| list(&Vec::from_iter(all))));
    }
    let mounts = mounts.iter().map(|(to, mount)| {
        let ending = name_in(&MountMode::SUFFIXES, mount.mode).unwrap_or_default();
        (to, quoted(&format!("{}{ending}", mount.from)))
    });
    put_map(&mut map, "mounts", mounts);
    map.put_some("entrypoint", entrypoint.as_ref().map(command));
    map.put_some("ids", ids.and_then(|ids| name_in(&UidMode::NAMES, ids)));
    map.put_some("address", address.map(|address| address.to_string()));
    map
}

fn commands(commands: &[Command]) -> String {
    let commands: Vec<String> = commands.iter().map(command).collect();
    format!("[{}]", commands.join(", "))
}

fn files(files: &[FileTemplate]) -> String {
    texts(files.iter().map(|file| (&file.path, &file.text)))
}

fn texts<'a>(texts: impl Iterator<Item = (&'a String, &'a String)>) -> String {
    let mut map = YamlMap::default();
    for (name, text) in texts {
        map.put(&quoted(name), quoted(text));
    }
    map.flow()
}

fn processes(processes: &[Process]) -> String {
    if let [Process { name, command: one }] = processes
        && name.is_empty()
    {
        return command(one);
    }
    let mut map = YamlMap::default();
    for process in processes {
        map.put(&process.name, command(&process.command));
    }
    map.flow()
}

fn emit_probe(ready: &ReadinessProbe) -> String {
    let mut map = YamlMap::default();
    match ready {
        ReadinessProbe::Tcp(port) => map.put("tcp", port.to_string()),
        ReadinessProbe::Http(http) => {
            let mut inner = YamlMap::default();
            inner.put("port", http.port.to_string());
            inner.put("path", quoted(&http.path));
            inner.put_some("contains", http.contains.as_deref().map(quoted));
            map.put("http", inner.flow());
        }
        ReadinessProbe::Prints(text) => map.put("prints", quoted(text)),
        ReadinessProbe::Listens => map.put("tcp", "any"),
        ReadinessProbe::Run(run) => map.put("run", command(run)),
    }
    map.flow()
}
