//! Runs a node's `post_start` hooks in its image, one after the other, after each start.

use std::collections::VecDeque;
use std::io::Write;

use paxosctl_engine::system::Hook;
use paxosctl_engine::under_test::ExitStatus;

use super::{Server, container};
use crate::backend::external::error::StartError;
use crate::backend::external::host::{Exec, ExecResult};
use crate::backend::external::node_map::{NodeMap, ProcessShare};
use crate::private_fs;

/// The file in a node's directory that collects the hooks' output.
const LOG_FILE: &str = "post_start.log";

/// Progress of the hooks since a node's last start.
#[derive(Debug, Default)]
pub struct Hooks {
    pending: VecDeque<Hook>,
    running: Option<Exec>,
    /// The result of the hook that failed. The hooks after it do not run.
    pub failure: Option<ExecResult>,
}

impl Hooks {
    pub fn new(hooks: Vec<Hook>) -> Hooks {
        Hooks {
            pending: hooks.into(),
            ..Hooks::default()
        }
    }

    pub fn are_done(&self) -> bool {
        self.pending.is_empty() && self.running.is_none()
    }
}

impl Server {
    /// Collects the result of the running hook and starts the next. Hooks end with the node's processes.
    pub(super) fn advance_hooks(&mut self, map: &NodeMap) {
        if self.hooks.are_done() {
            return;
        }
        if !self.is_up(None) {
            self.hooks = Hooks::default();
            return;
        }
        if let Some(exec) = &mut self.hooks.running {
            let Some(result) = exec.try_wait(&mut self.sandbox) else {
                return;
            };
            self.finish_hook(result, map);
        }
        let Some(hook) = self.hooks.pending.pop_front() else {
            return;
        };
        match self.start_hook(&hook, map) {
            Ok(exec) => self.hooks.running = Some(exec),
            Err(error) => {
                let status = ExitStatus::Other("not started".to_owned());
                self.finish_hook(ExecResult::new(&status, format!("{error}\n")), map);
            }
        }
    }

    fn finish_hook(&mut self, result: ExecResult, map: &NodeMap) {
        let path = map.dir(&self.name).join(LOG_FILE);
        // The log is only an aid: a failure at startup is reported with its output.
        if let Ok(mut log) = private_fs::options().append(true).open(path) {
            let _ = writeln!(log, "{}[{}]", result.printed, result.status);
        }
        self.hooks.running = None;
        if !result.is_well() {
            self.hooks.pending.clear();
            self.hooks.failure = Some(result);
        }
    }

    fn start_hook(&mut self, hook: &Hook, map: &NodeMap) -> Result<Exec, StartError> {
        let name = &self.name;
        let no_image = || StartError::Description(format!("{name} has no image for `post_start`"));
        let rootfs = self.rootfs.as_ref().ok_or_else(no_image)?;
        let fill = |text: &String| {
            let filled = map.fill(text, name, ProcessShare::WHOLE);
            filled.map(Into::into).map_err(StartError::Description)
        };
        let argv = hook.run.0.iter().map(fill).collect::<Result<_, _>>()?;
        let (mut dir, mut env) = container::workdir_and_env(name, &self.spec, rootfs, map)?;
        dir.extend(&hook.workdir);
        for (variable, value) in &hook.env {
            env.push((variable.into(), fill(value)?));
        }
        let sandbox = &mut self.sandbox;
        let exec = Exec::start_with(self.spec.ready_within, |stdout, stderr| {
            let program = paxosctl_hosts::Program {
                argv,
                env,
                dir,
                stdin: None,
                stdout,
                stderr,
            };
            sandbox.run(program, |host, program| match &hook.user {
                Some(user) => host.run_in_image_as(program, rootfs, user),
                None => host.run_in_image(program),
            })
        });
        Ok(exec?)
    }
}
