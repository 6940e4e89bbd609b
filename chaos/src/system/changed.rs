//! A description with what a plan changes in it.

use std::collections::BTreeSet;

use super::{Command, Description, FileText, Process, Ready, Speaker};

/// Programs that start another one, which is the server. A plan that names a server's program does not
/// mean these.
const STARTERS: [&str; 29] = [
    "ash", "bash", "busybox", "chrt", "dash", "deno", "env", "ionice", "java", "ksh", "nice",
    "node", "nohup", "numactl", "perl", "php", "prlimit", "python", "ruby", "setpriv", "setsid",
    "sh", "stdbuf", "strace", "taskset", "timeout", "unshare", "valgrind", "zsh",
];

/// How a description marks the server's own program within a command or a file: `{program:./kv}`.
const MARK: &str = "{program:";

/// Options by which speakers make what is not there: whoever comes first does, and that is seldom a client.
const MAKES: [&str; 2] = ["replicas", "max_age"];

/// `--talk-to` of `talk_to`.
fn flag(option: &str) -> String {
    format!("--{}", option.replace('_', "-"))
}

/// A command begins with a program that only starts the server's own, and does not say which that is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` only starts the server's program, and the description does not say which that is")]
pub struct Unmarked(pub String);

impl Unmarked {
    /// What to write in the description.
    pub const HELP: &str =
        "mark it in the description: start: \"sh -c 'exec {program:./kv} --id {i}'\"";
}

/// The programs that are marked in a text.
pub(super) fn marked(text: &str) -> impl Iterator<Item = String> {
    let behind = text.split(MARK).skip(1);
    behind.filter_map(|rest| Some(rest.split_once('}')?.0.to_owned()))
}

fn is_starter(program: &str) -> bool {
    let name = program.rsplit('/').next().unwrap_or(program);
    // `python3.12`
    let name = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    STARTERS.contains(&name)
}

impl Description {
    /// Runs another program as this process of each server, and wherever else the old one is run to
    /// start or prepare it. The old one is what is marked in `start`, or else its first word.
    ///
    /// # Errors
    /// Nobody can tell which word of a command is the program.
    pub fn run_as(&mut self, process: &str, program: &str) -> Result<(), Unmarked> {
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
        self.each_start(Some(process), &mut |Command(words)| {
            if words.iter().any(|word| word.contains(&new)) {
                return;
            }
            // It may stand behind a script that starts it.
            let place = words.iter().position(|word| old.contains(word));
            match words.get_mut(place.unwrap_or(0)) {
                Some(word) if is_starter(word) && !is_starter(program) => {
                    unmarked = Some(Unmarked(word.clone()));
                }
                Some(word) if !word.starts_with('-') => program.clone_into(word),
                // The program is the image's entry point or command.
                _ => unmarked = Some(Unmarked("image".to_owned())),
            }
        });
        for Command(words) in self.each_prepare() {
            if let Some(first) = words.first_mut().filter(|first| old.contains(*first)) {
                program.clone_into(first);
            }
        }
        unmarked.map_or(Ok(()), Err)
    }

    /// Whether this process is a line for a shell that does not hand on what is added to its command.
    pub(crate) fn drops_arguments(&self, process: &str) -> bool {
        let mut starts = self.servers.start.iter();
        starts.any(|start| match start.command.0.as_slice() {
            [shell, option, line, ..] if start.name == process => {
                let is_line = shell.ends_with("sh") && option == "-c";
                is_line && !line.contains("$@") && !line.contains("$*")
            }
            _ => false,
        })
    }

    /// Adds arguments to this process of each server.
    pub(crate) fn append(&mut self, process: &str, arguments: &[String]) {
        self.each_start(Some(process), &mut |Command(words)| {
            words.extend_from_slice(arguments)
        });
    }

    /// Changes whatever may run a server's program.
    fn each_text(&mut self, change: &mut dyn FnMut(&mut String)) {
        let servers = &mut self.servers;
        let files = [&mut servers.files, &mut servers.files_once].into_iter();
        let only = self.only.values_mut();
        let only = only.flat_map(|at| [at.files.as_mut(), at.files_once.as_mut()]);
        for FileText { text, .. } in files.chain(only.flatten()).flatten() {
            change(text);
        }
        self.each_start(None, &mut |Command(words)| {
            words.iter_mut().for_each(&mut *change)
        });
        for Command(words) in self.each_prepare() {
            words.iter_mut().for_each(&mut *change);
        }
    }

    fn each_prepare(&mut self) -> impl Iterator<Item = &mut Command> {
        let only = self.only.values_mut().filter_map(|at| at.prepare.as_mut());
        self.servers.prepare.iter_mut().chain(only.flatten())
    }

    fn each_start(&mut self, process: Option<&str>, change: &mut dyn FnMut(&mut Command)) {
        let servers = [Some(&mut self.servers.start), self.servers.restart.as_mut()].into_iter();
        let only = self.only.values_mut();
        let only = only.flat_map(|at| [at.start.as_mut(), at.restart.as_mut()]);
        let starts = servers.chain(only).flatten().flatten();
        for Process { command, .. } in
            starts.filter(|start| process.is_none_or(|name| start.name == name))
        {
            change(command);
        }
    }

    /// Sets an option of its clients, if these are speakers, to these values. What asks the servers in the same
    /// language is told, too, where it knows the option, and of those in [`MAKES`] in any case.
    pub(crate) fn set_option(&mut self, option: &str, values: &[String]) {
        let speaker = Speaker::of(&self.client);
        self.client.set_option(option, values);
        let flag = flag(option);
        let is_told = |question: &&mut Command| {
            // What an HTTP API is asked is its own matter.
            let same =
                Speaker::of(question) == speaker && Some("http") != speaker.map(|it| it.name);
            same && (MAKES.contains(&option) || question.0.contains(&flag))
        };
        for question in self.each_question().filter(is_told) {
            question.set_option(option, values);
        }
    }

    /// Tells whatever may make something for clients how they want it.
    pub(crate) fn share_options(&mut self) {
        for option in MAKES {
            let values = self.client.option(option);
            if !values.is_empty() {
                self.set_option(option, &values);
            }
        }
    }

    /// What finds out whether servers are ready, who leads, and how far each is.
    fn each_question(&mut self) -> impl Iterator<Item = &mut Command> {
        let only = self.only.values_mut().filter_map(|at| at.ready.as_mut());
        let ready = [&mut self.servers.ready].into_iter().chain(only).flatten();
        let ready = ready.filter_map(|ready| match ready {
            Ready::Run(command) => Some(command),
            _ => None,
        });
        let leader = self.leader.iter_mut().map(|leader| &mut leader.run);
        ready.chain(leader).chain(&mut self.position)
    }

    /// Writes this file for each server, in place of the one with its name if there is one.
    pub(crate) fn put_file(&mut self, file: FileText) {
        let servers = &mut self.servers;
        let mut known = servers.files.iter_mut().chain(&mut servers.files_once);
        match known.find(|known| known.path == file.path) {
            Some(known) => *known = file,
            None => servers.files.push(file),
        }
    }

    /// Of the programs that were run `before`, those that are run no more need not be installed.
    pub(crate) fn forget_needs(&mut self, before: &BTreeSet<String>) {
        let now = self.programs();
        self.needs
            .retain(|need| !before.contains(&need.program) || now.contains(&need.program));
        self.add_needs();
    }
}

impl Command {
    /// The programs that it marks as the server's, or else its first word.
    fn programs(&self) -> BTreeSet<String> {
        let marked: BTreeSet<String> = self.0.iter().flat_map(|word| marked(word)).collect();
        match marked.is_empty() {
            true => self.0.first().cloned().into_iter().collect(),
            false => marked,
        }
    }

    /// What an option of a speaker's command is set to.
    fn option(&self, option: &str) -> Vec<String> {
        let flag = flag(option);
        let pairs = self.0.windows(2).filter(|pair| pair[0] == flag);
        pairs.map(|pair| pair[1].clone()).collect()
    }

    /// Sets an option of a speaker's command to these values, whether it is there or not.
    pub(crate) fn set_option(&mut self, option: &str, values: &[String]) {
        let flag = flag(option);
        // Behind `paxosctl speak etcd`, or where it was.
        let mut place = 3.min(self.0.len());
        while let Some(at) = self.0.iter().position(|word| *word == flag) {
            self.0.drain(at..(at + 2).min(self.0.len()));
            place = at;
        }
        let words = values
            .iter()
            .flat_map(|value| [flag.clone(), value.clone()]);
        self.0.splice(place..place, words);
    }
}
