//! Applies a plan's overrides to a system description.

use std::collections::BTreeSet;

use super::{Command, Description, FileTemplate, Process, ProtocolSpec, ReadinessProbe, Role};

/// Launchers and interpreters that start the actual server. A plan's `program` does not replace these.
const LAUNCHERS: [&str; 29] = [
    "ash", "bash", "busybox", "chrt", "dash", "deno", "env", "ionice", "java", "ksh", "nice",
    "node", "nohup", "numactl", "perl", "php", "prlimit", "python", "ruby", "setpriv", "setsid",
    "sh", "stdbuf", "strace", "taskset", "timeout", "unshare", "valgrind", "zsh",
];

/// The marker for the server's own program within a command or a file: `{program:./kv}`.
const MARK: &str = "{program:";

/// Options with which built-in clients create missing resources. The first to connect creates them, and that is usually
/// a probe.
const CREATION_OPTIONS: [&str; 2] = ["replicas", "max_age"];

/// The error for arguments that a server would not get, and its help.
pub(crate) const DROPPED_ARGUMENTS: (&str, &str) = (
    "the server is started by a shell that does not forward arguments",
    "forward them in the system description: start: \"sh -c 'exec ./kv \\\"$@\\\"' kv\"",
);

/// Converts `talk_to` to `--talk-to`.
fn flag(option: &str) -> String {
    format!("--{}", option.replace('_', "-"))
}

/// Error for a command that begins with a launcher and does not mark the server's program.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is a launcher, and the system description does not mark the server's program")]
pub struct UnmarkedProgram(pub String);

impl UnmarkedProgram {
    /// The hint on how to fix the description.
    pub const HELP: &str =
        "mark it in the description: start: \"sh -c 'exec {program:./kv} --id {i}'\"";
}

/// The programs that are marked in a text.
pub(super) fn marked_programs(text: &str) -> impl Iterator<Item = String> {
    let after = text.split(MARK).skip(1);
    after.filter_map(|rest| Some(rest.split_once('}')?.0.to_owned()))
}

fn is_launcher(program: &str) -> bool {
    let name = program.rsplit('/').next().unwrap_or(program);
    // `python3.12`
    let name = name.trim_end_matches(|ch: char| ch.is_ascii_digit() || ch == '.');
    LAUNCHERS.contains(&name)
}

impl Description {
    /// Replaces the program of this process on each server, and in every other command that starts or prepares it. The
    /// old program is the one marked in `start`, or else its first word.
    ///
    /// # Errors
    /// The program cannot be identified in a command.
    pub fn replace_program(&mut self, process: &str, program: &str) -> Result<(), UnmarkedProgram> {
        let only = self.only.values().filter_map(|at| at.start.as_ref());
        let starts = [&self.servers.start].into_iter().chain(only).flatten();
        let starts = starts.filter(|start| start.name == process);
        let old: BTreeSet<String> = starts.flat_map(|start| start.command.programs()).collect();
        let new = format!("{MARK}{program}}}");
        self.each_text(&mut |text| {
            for old in &old {
                *text = text.replace(&format!("{MARK}{old}}}"), &new);
            }
        });
        let mut unmarked = None;
        self.each_start(Some(process), &mut |Command(args)| {
            if args.iter().any(|arg| arg.contains(&new)) {
                return;
            }
            // The program may follow a wrapper script.
            let index = args.iter().position(|arg| old.contains(arg));
            match args.get_mut(index.unwrap_or(0)) {
                Some(arg) if is_launcher(arg) && !is_launcher(program) => {
                    unmarked = Some(UnmarkedProgram(arg.clone()));
                }
                Some(arg) if !arg.starts_with('-') => program.clone_into(arg),
                // The program is the image's entry point or command.
                _ => unmarked = Some(UnmarkedProgram("image".to_owned())),
            }
        });
        for Command(args) in self.each_prepare() {
            if let Some(first) = args.first_mut().filter(|first| old.contains(*first)) {
                program.clone_into(first);
            }
        }
        unmarked.map_or(Ok(()), Err)
    }

    /// Whether some command that starts this process does not forward appended arguments.
    pub(crate) fn drops_arguments(&self, process: &str) -> bool {
        let mut drops = false;
        self.clone().each_start(Some(process), &mut |command| {
            drops |= command.drops_arguments()
        });
        drops
    }

    /// Adds arguments to this process of each server.
    pub(crate) fn append_arguments(&mut self, process: &str, arguments: &[String]) {
        self.each_start(Some(process), &mut |Command(args)| {
            args.extend_from_slice(arguments)
        });
    }

    /// Applies `change` to every text that may name a server's program.
    fn each_text(&mut self, change: &mut dyn FnMut(&mut String)) {
        let servers = &mut self.servers;
        let files = [&mut servers.files, &mut servers.files_once].into_iter();
        let only = self.only.values_mut();
        let only = only.flat_map(|at| [at.files.as_mut(), at.files_once.as_mut()]);
        for FileTemplate { text, .. } in files.chain(only.flatten()).flatten() {
            change(text);
        }
        self.each_start(None, &mut |Command(args)| {
            args.iter_mut().for_each(&mut *change)
        });
        for Command(args) in self.each_prepare() {
            args.iter_mut().for_each(&mut *change);
        }
    }

    fn each_prepare(&mut self) -> impl Iterator<Item = &mut Command> {
        let only = self.only.values_mut().filter_map(|at| at.prepare.as_mut());
        self.servers.prepare.iter_mut().chain(only.flatten())
    }

    fn each_start(&mut self, process: Option<&str>, change: &mut dyn FnMut(&mut Command)) {
        // With roles, `servers` may have no command of its own.
        let is_shared = |role: &Role| {
            self.only
                .get(&role.name)
                .is_none_or(|own| own.start.is_none())
        };
        let roles = self.roles();
        let is_used = roles.is_empty() || roles.iter().any(is_shared);
        let start = is_used.then_some(&mut self.servers.start);
        let servers = [start, self.servers.restart.as_mut()].into_iter();
        let only = self.only.values_mut();
        let only = only.flat_map(|at| [at.start.as_mut(), at.restart.as_mut()]);
        let starts = servers.chain(only).flatten().flatten();
        for Process { command, .. } in
            starts.filter(|start| process.is_none_or(|name| start.name == name))
        {
            change(command);
        }
    }

    /// Sets an option of the built-in client. Probes with the same protocol get it too if they already have the option,
    /// or if it is in [`CREATION_OPTIONS`].
    pub(crate) fn set_option(&mut self, option: &str, values: &[String]) {
        let protocol = ProtocolSpec::from_command(&self.client);
        self.client.set_option(option, values);
        let flag = flag(option);
        let takes_option = |probe: &&mut Command| {
            // HTTP probes have their own requests.
            let same = ProtocolSpec::from_command(probe) == protocol
                && Some("http") != protocol.map(|it| it.name);
            same && (CREATION_OPTIONS.contains(&option) || probe.0.contains(&flag))
        };
        let mut roles = std::mem::take(&mut self.server_groups);
        let of_roles = roles
            .iter_mut()
            .flat_map(|role| role.leader.iter_mut().chain(&mut role.position));
        for probe in self.each_probe().chain(of_roles).filter(takes_option) {
            probe.set_option(option, values);
        }
        self.server_groups = roles;
    }

    /// Passes the client's resource creation options on to the probes.
    pub(crate) fn share_options(&mut self) {
        for option in CREATION_OPTIONS {
            let values = self.client.option(option);
            if !values.is_empty() {
                self.set_option(option, &values);
            }
        }
    }

    /// The commands of the readiness, leader and position probes.
    fn each_probe(&mut self) -> impl Iterator<Item = &mut Command> {
        let only = self.only.values_mut().filter_map(|at| at.ready.as_mut());
        let ready = [&mut self.servers.ready].into_iter().chain(only).flatten();
        let ready = ready.filter_map(|ready| match ready {
            ReadinessProbe::Run(command) => Some(command),
            _ => None,
        });
        let leader = self.leader.iter_mut().map(|leader| &mut leader.run);
        ready.chain(leader).chain(&mut self.position)
    }

    /// Adds a file for each server, replacing any file with the same path.
    pub(crate) fn put_file(&mut self, file: FileTemplate) {
        let mut is_replaced = false;
        let roles = self.roles();
        for (node, own) in &mut self.only {
            let files = own.files.iter_mut().chain(&mut own.files_once).flatten();
            for known in files.filter(|known| known.path == file.path) {
                *known = file.clone();
                is_replaced |= roles.iter().any(|role| role.name == *node);
            }
        }
        let servers = &mut self.servers;
        let mut known = servers.files.iter_mut().chain(&mut servers.files_once);
        match known.find(|known| known.path == file.path) {
            Some(known) => *known = file,
            None if is_replaced => {}
            None => servers.files.push(file),
        }
    }

    /// Drops the requirements for the programs in `before` that are no longer run.
    pub(crate) fn prune_needs(&mut self, before: &BTreeSet<String>) {
        let now = self.programs();
        self.needs
            .retain(|need| !before.contains(&need.program) || now.contains(&need.program));
        self.add_needs();
    }
}

impl Command {
    /// The programs that the command marks as the server's, or else its first word.
    pub(crate) fn programs(&self) -> BTreeSet<String> {
        let marked_programs: BTreeSet<String> =
            self.0.iter().flat_map(|arg| marked_programs(arg)).collect();
        match marked_programs.is_empty() {
            true => self.0.first().cloned().into_iter().collect(),
            false => marked_programs,
        }
    }

    /// The script of a `sh -c` command, and whether words follow it.
    pub(crate) fn shell_script(&self) -> Option<(&str, bool)> {
        let is_shell = |word: &String| word.ends_with("sh") && is_launcher(word);
        let mut rest = self.0.iter().skip_while(|word| !is_shell(word)).skip(1);
        while let Some(option) = rest.next().filter(|word| word.starts_with('-')) {
            if option.starts_with("--") {
                continue;
            }
            if option.ends_with('o') {
                rest.next();
            }
            if option.contains('c')
                && let Some(script) = rest.find(|word| !word.starts_with('-'))
            {
                return Some((script, rest.next().is_some()));
            }
        }
        None
    }

    /// Whether this is a `sh -c` command that loses appended arguments. The first word after the script is `$0`.
    pub(super) fn drops_arguments(&self) -> bool {
        let Some((script, has_name)) = self.shell_script() else {
            return false;
        };
        let uses = |name: char| {
            let prefixes = ["$", "${", "${brace}"];
            (prefixes.iter()).any(|prefix| script.contains(&format!("{prefix}{name}")))
        };
        !(['@', '*'].into_iter().any(uses) && (has_name || uses('0')))
    }

    /// The values of an option in a built-in client's command.
    fn option(&self, option: &str) -> Vec<String> {
        let flag = flag(option);
        let pairs = self.0.windows(2).filter(|pair| pair[0] == flag);
        pairs.map(|pair| pair[1].clone()).collect()
    }

    /// Sets or replaces an option in a built-in client's command.
    pub(crate) fn set_option(&mut self, option: &str, values: &[String]) {
        let flag = flag(option);
        // Insert after `paxosctl speak etcd`, or where the option was.
        let mut index = 3.min(self.0.len());
        while let Some(at) = self.0.iter().position(|arg| *arg == flag) {
            self.0.drain(at..(at + 2).min(self.0.len()));
            index = at;
        }
        let args = values
            .iter()
            .flat_map(|value| [flag.clone(), value.clone()]);
        self.0.splice(index..index, args);
    }
}
