//! Playback of a saved run: the whole run in a few thousand frames, and its single steps one chapter at a time.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use paxosctl_engine::chat::sim::{self, SimOptions};
use paxosctl_engine::chat::trace::{TraceEvent, TraceStep};
use paxosctl_engine::saved::history::{Line, RunHeader};
use paxosctl_engine::saved::result::RunResult;
use paxosctl_engine::under_test::ExecutionMode;
use paxosctl_text::sanitize;

use super::super::check_run::{saved_plan, with_history};
use super::apply_events::timestamp_us;
use super::frame_buffer::FrameBuffer;
use super::view_model::ViewModel;
use crate::exit::Failure;
use crate::process::last_lines;
use crate::state::RunDir;

/// Maximum number of frames per run, and minimum duration of a frame in microseconds.
const MAX_FRAMES: u64 = 4_000;
const MIN_FRAME_US: u64 = 50_000;
/// Number of history lines and trace steps per chapter.
const CHAPTER_LEN: usize = 2_000;

#[derive(Debug)]
pub struct Playback {
    history: PathBuf,
    /// All events, for a run that has a message trace. Other histories may not fit in memory and are read from the
    /// file.
    events: Option<Vec<PlaybackEvent>>,
    /// Each chapter's start (an event index or a file offset), and the view model before it.
    chapters: Vec<(u64, ViewModel)>,
}

/// A history line or a trace step.
#[derive(Debug, Clone)]
enum PlaybackEvent {
    Line(u64, Box<Line>),
    Step(TraceStep),
}

impl PlaybackEvent {
    fn at_us(&self) -> u64 {
        match self {
            PlaybackEvent::Line(at_us, _) | PlaybackEvent::Step(TraceStep { at_us, .. }) => *at_us,
        }
    }

    fn apply(&self, view: &mut ViewModel) {
        match self {
            PlaybackEvent::Line(at_us, line) => view.apply_line(*at_us, line),
            PlaybackEvent::Step(step) => view.apply_step(step),
        }
    }
}

impl Playback {
    /// # Errors
    /// The history cannot be read.
    pub fn load(dir: &RunDir) -> Result<(Playback, FrameBuffer), Failure> {
        let history = dir.history();
        let read_error = |error| Failure::file("read", &dir.history(), error);
        let Some(Line::Run(header)) = lines(&history).map_err(read_error)?.next() else {
            let path = history.display();
            return Err(Failure::Usage(format!(
                "{path} is not the history of a run: its first line is not a run header"
            )));
        };
        let (trace, notice) = match load_trace(dir, &header) {
            Ok(trace) => (trace, None),
            Err(reason) => (Vec::new(), Some(reason)),
        };
        let events = (!trace.is_empty()).then(|| merged(&history, trace));
        let mut playback = Playback {
            events: events.transpose().map_err(read_error)?,
            history,
            chapters: Vec::new(),
        };
        let mut buffer = FrameBuffer::default();
        let result = saved_result(dir);
        let violated = (result.clone()).filter(|result| result.violations().next().is_some());
        let timeline = violated.and_then(|result| with_history(dir, result).ok()?.timeline);
        let mut view = ViewModel::default();
        view.damage = Arc::new(timeline.map_or_default(|timeline| timeline.damaged_operations()));
        if let Ok(plan) = saved_plan(dir) {
            buffer.update_about(|about| about.set_topology(&plan.system, plan.cluster.servers));
            view.system = Some(Arc::new(plan.system));
        }
        let rows = result.iter().flat_map(|result| &result.faults);
        let heals =
            rows.filter_map(|row| Some(((row.fault.clone(), row.firing), row.healed_at_us?)));
        view.heals_us = Arc::new(heals.collect());
        let chapters = playback.build_frames(view, &mut buffer);
        let chapters = chapters.map_err(read_error)?;
        buffer.update_about(|about| {
            about.title = format!("{} · seed {}", sanitize(&header.plan), header.seed);
            about.system = header.system.as_deref().map(sanitize);
            about.chapters = chapters;
            about.notices.extend(notice);
            let planted = header.planted.as_deref().map(sanitize);
            about.notices.extend(planted.map(|bug| {
                format!("The bug “{bug}” was injected into this run, so it deviates from Paxos.")
            }));
            match &result {
                Some(result) => about.set_result(result),
                None => about
                    .notices
                    .push("This run has no result; run `paxosctl check` on it.".into()),
            }
        });
        Ok((playback, buffer))
    }

    /// Renders the whole run into frames in one pass, and returns each chapter's start time.
    fn build_frames(
        &mut self,
        mut view: ViewModel,
        buffer: &mut FrameBuffer,
    ) -> io::Result<Vec<u64>> {
        let last = last_lines(&self.history, 100);
        let last = last
            .iter()
            .filter_map(|line| timestamp_us(&Line::read(line.as_bytes()).ok()?));
        let end_us = last.max();
        let frame_us = MIN_FRAME_US.max(end_us.unwrap_or(0) / MAX_FRAMES);
        let mut times = Vec::new();
        let (mut start, mut next_us) = (0, 0);
        while let Some((events, next)) = self.chapter(start)? {
            if let Some(first) = events.first() {
                times.push(first.at_us());
                self.chapters.push((start, view.clone()));
            }
            for event in events {
                while next_us < event.at_us().min(end_us.unwrap_or(frame_us * MAX_FRAMES)) {
                    buffer.push_frame(&view.take_frame(next_us));
                    next_us += frame_us;
                }
                event.apply(&mut view);
            }
            start = next;
        }
        buffer.push_frame(&view.take_frame(next_us));
        Ok(times)
    }

    /// Returns the chapter at `start`, sorted by time, and the start of the next; `None` past the end.
    fn chapter(&self, start: u64) -> io::Result<Option<(Vec<PlaybackEvent>, u64)>> {
        let mut chapter = Vec::new();
        let mut next = start;
        if let Some(events) = &self.events {
            chapter.extend(events[start as usize..].iter().take(CHAPTER_LEN).cloned());
            next += chapter.len() as u64;
        } else {
            let mut file = BufReader::new(File::open(&self.history)?);
            file.seek(SeekFrom::Start(start))?;
            for line in file.split(b'\n').take(CHAPTER_LEN) {
                let line = line?;
                next += line.len() as u64 + 1;
                chapter.extend(Line::read(&line).ok().and_then(event));
            }
            chapter.sort_by_key(PlaybackEvent::at_us);
        }
        Ok((next > start).then_some((chapter, next)))
    }

    /// Returns a JSON array with a frame for each step of a chapter.
    ///
    /// # Errors
    /// The chapter does not exist or can no longer be read.
    pub fn steps(&self, number: usize) -> Result<String, String> {
        let (start, before) = self.chapters.get(number).ok_or("no such chapter")?;
        let chapter = self.chapter(*start);
        let chapter = chapter.map_err(|error| format!("cannot read the history: {error}"))?;
        let mut view = before.clone();
        // Discard the activity since the last frame: it is not part of the first step.
        view.take_frame(0);
        view.is_stepping = true;
        let mut frames = Vec::new();
        for event in chapter.into_iter().flat_map(|(events, _)| events) {
            event.apply(&mut view);
            if view.has_activity() {
                frames.push(view.take_frame(event.at_us()));
            }
        }
        Ok(format!("[{}]", frames.join(",")))
    }
}

/// The result that a run saved, if it is readable.
pub fn saved_result(dir: &RunDir) -> Option<RunResult> {
    RunResult::from_json(&fs::read_to_string(dir.result()).ok()?).ok()
}

fn event(line: Line) -> Option<PlaybackEvent> {
    Some(PlaybackEvent::Line(timestamp_us(&line)?, Box::new(line)))
}

/// The lines of a history, up to the first incomplete one.
fn lines(path: &Path) -> io::Result<impl Iterator<Item = Line> + use<>> {
    let lines = BufReader::new(File::open(path)?).split(b'\n');
    Ok(lines.map_while(|line| Line::read(&line.ok()?).ok()))
}

/// Merges a history and a trace by time. Node events come from the trace where it has them, because there they are
/// ordered relative to the messages.
fn merged(history: &Path, trace: Vec<TraceStep>) -> io::Result<Vec<PlaybackEvent>> {
    let first = trace
        .iter()
        .find(|step| matches!(step.what, TraceEvent::Event { .. }));
    let traced_us = first.map_or(u64::MAX, |step| step.at_us);
    let is_traced = |line: &Line| matches!(line, Line::Node { at_us, .. } if *at_us >= traced_us);
    let lines = lines(history)?.filter(|line| !is_traced(line));
    let mut events: Vec<PlaybackEvent> = lines.filter_map(event).collect();
    events.extend(trace.into_iter().map(PlaybackEvent::Step));
    events.sort_by_key(PlaybackEvent::at_us);
    Ok(events)
}

/// Returns the message trace of a run.
///
/// # Errors
/// A notice for the page that explains why there is no trace.
fn load_trace(dir: &RunDir, header: &RunHeader) -> Result<Vec<TraceStep>, String> {
    if header.world == ExecutionMode::Simulation {
        return resimulate(dir, header).map_err(|reason| {
            format!("Individual messages are unavailable: {reason}. Showing the saved history.")
        });
    }
    let journal = File::open(dir.messages()).map_err(|_| match header.system {
        None => "Messages are inferred from promises and acceptances. A run with --sim shows each message.",
        Some(_) => "Playback shows packets between servers only where a fault affected them.",
    })?;
    let lines = BufReader::new(journal).lines();
    Ok(lines
        .map_while(|line| serde_json::from_slice(line.ok()?.as_bytes()).ok())
        .collect())
}

/// Simulates the run again to get its trace, and checks that the history matches the saved one.
fn resimulate(dir: &RunDir, header: &RunHeader) -> Result<Vec<TraceStep>, String> {
    let plan = saved_plan(dir).map_err(|failure| failure.to_string())?;
    let plant = header.planted.as_deref().map(str::parse).transpose();
    let setting = SimOptions {
        trace: true,
        plant: plant.map_err(|error: sim::PlantError| error.to_string())?,
        ..SimOptions::default()
    };
    let mut saved = lines(&dir.history()).map_err(|error| error.to_string())?;
    let (mut number, mut differs) = (0, None);
    let mut compare = |line: &Line| {
        number += 1;
        // Skip the first line: it contains the plan's path, which may differ.
        if differs.is_none() && saved.next().as_ref() != Some(line) && number > 1 {
            differs = Some(number);
        }
    };
    let rerun = sim::run(
        &plan,
        header.seed,
        setting,
        &mut compare,
        &mut |_| {},
        &|| false,
    );
    let rerun = rerun.map_err(|error| error.to_string())?;
    match differs.or(saved.next().map(|_| number + 1)) {
        None => Ok(rerun.target.into_trace()),
        Some(line) => Err(format!(
            "when the run is simulated again, the history differs at line {line}, which can happen after an upgrade of paxosctl"
        )),
    }
}
