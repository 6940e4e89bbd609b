//! Client processes started by the harness: scripted, or generating load.

use std::io::BufRead;

use tokio::sync::mpsc;

use super::{check_name, run_sessions};
use crate::client::{ClientRequest, EventRecorder, RecorderOutput};
use crate::io::process::{self, ControlSignal};
use crate::io::reporter::Reporter;
use crate::io::{ClientCommand, ClientConfig, ClientWork, NodeError, links};
use crate::value::Command;

/// Runs a client process until EOF on stdin, a leave command or SIGTERM.
pub fn run_client(config: ClientConfig) -> Result<(), NodeError> {
    check_name(&config.name)?;
    let reporter = Reporter;
    let mut signals = process::listen_for_signals()?;
    let filter = process::start_up(&config.name, &config.dir, Vec::new(), reporter);
    signals.reload_first();
    let runtime = process::runtime()?;
    let load = match &config.work {
        ClientWork::Scripted => None,
        ClientWork::Load(load) => Some(load.clone()),
    };
    runtime.block_on(async {
        let (requests, receiver) = mpsc::unbounded_channel();
        read_commands(requests, reporter);
        let mut recorder = EventRecorder::new(config.name.clone());
        let news = Box::new(move |news| {
            for output in recorder.record(news) {
                match output {
                    RecorderOutput::Events(events) => reporter.events(events),
                    RecorderOutput::Say(message) => reporter.log(message),
                }
            }
        });
        let mut sessions =
            std::pin::pin!(run_sessions(&config, load, filter.clone(), receiver, news));
        loop {
            tokio::select! {
                biased;
                Some(signal) = signals.recv() => match signal {
                    ControlSignal::Stop => break,
                    ControlSignal::Reload => links::reload(&filter, &config.dir, reporter),
                },
                () = &mut sessions => break,
            }
        }
        process::report_shutdown(&filter, reporter);
        Ok(())
    })
}

/// Reads commands from stdin on a dedicated thread, since the read cannot be cancelled. EOF acts as a leave command.
fn read_commands(requests: mpsc::UnboundedSender<ClientRequest>, reporter: Reporter) {
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().split(b'\n') {
            let Ok(line) = line else { break };
            if line.trim_ascii().is_empty() {
                continue;
            }
            let request = match serde_json::from_slice(&line) {
                Ok(ClientCommand::Say { text }) if text.len() > Command::MAX_TEXT_BYTES => {
                    reporter.log(format_args!(
                        "not sent: the text is {} bytes long; the maximum is {}",
                        text.len(),
                        Command::MAX_TEXT_BYTES
                    ));
                    continue;
                }
                Ok(ClientCommand::Say { text }) => ClientRequest::Say(text),
                Ok(ClientCommand::Read) => ClientRequest::Read,
                Ok(ClientCommand::Leave) => ClientRequest::Leave,
                Err(error) => {
                    reporter.log(format_args!(
                        "not a command: {error}; a command looks like {{\"say\":{{\"text\":\"hi\"}}}}"
                    ));
                    continue;
                }
            };
            if requests.send(request).is_err() {
                return;
            }
        }
        let _ = requests.send(ClientRequest::Leave);
    });
}
