//! `watch`: a cluster or a run on a page.
//!
//! Whatever is shown changes a [`stage`], which is cut into [`frame`]s, which a [`film`] keeps for any number of
//! pages. [`live`] does that with a cluster that is up, [`running`] with a run that goes on, [`playback`] with one
//! that was saved. A click runs a command of this program: see [`menu`].

mod door;
mod film;
mod frame;
mod links;
mod live;
mod menu;
mod playback;
mod running;
mod serve;
mod stage;
mod told;

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::Duration;

use paxosctl_chaos::history::micros;
use tokio::sync::oneshot;

use crate::cli::WatchArgs;
use crate::clock::monotonic;
use crate::exit::{Exit, Failure};
use crate::interrupt::Interrupt;
use crate::locks::lock;
use crate::state::{Clusters, RunDir};
use door::Door;
use film::Film;
use live::Hands;
use playback::Playback;
use stage::Stage;

/// The time between two frames of what goes on.
const FRAME: Duration = Duration::from_millis(200);

pub(super) fn watch(clusters: Clusters, typed: WatchArgs) -> Result<Exit, Failure> {
    let what = typed.what.as_deref();
    let is_name = |what: &Path| what.to_str().is_some_and(|name| !name.contains('/'));
    let picked = match what {
        Some(what) if !is_name(what) => None,
        _ => clusters.pick(what.and_then(Path::to_str), "`paxosctl watch NAME`")?,
    };
    match (picked, what) {
        (Some(picked), _) => cluster(&clusters, picked.name(), &typed),
        (None, Some(dir)) if dir.exists() || !is_name(dir) => {
            let (playback, film) = Playback::of(&RunDir::open(dir)?)?;
            let interrupt = Interrupt::install()?;
            Page::open(&typed, film)?.play(playback, &interrupt);
            interrupt.check().map(|()| Exit::Success)
        }
        (None, name) => Err(Failure::Cluster(format!(
            "{}; `paxosctl up quickstart --watch` starts a cluster, `paxosctl watch RUN_DIR` plays a saved run back",
            clusters.nothing_up(name.and_then(Path::to_str))?
        ))),
    }
}

/// Shows a cluster until it is stopped.
///
/// # Errors
/// It cannot be seen from here, there is no port, or we were interrupted.
pub(super) fn cluster(clusters: &Clusters, name: &str, typed: &WatchArgs) -> Result<Exit, Failure> {
    let interrupt = Interrupt::install()?;
    let live = live::Live::open(clusters, name, &interrupt)?;
    live.show(&Page::open(typed, Film::default())?.show, &interrupt);
    interrupt.check().map(|()| Exit::Success)
}

/// A page that is served until it is dropped.
#[derive(Debug)]
pub(super) struct Page {
    show: Arc<Show>,
    _serves: oneshot::Sender<()>,
}

/// What is shared with the thread that serves it.
#[derive(Debug)]
struct Show {
    door: Door,
    stage: Mutex<Stage>,
    film: Mutex<Film>,
    /// When the page's time began, on the monotonic clock.
    origin: OnceLock<Duration>,
    /// While there is a cluster to break.
    hands: Mutex<Option<Hands>>,
    playback: OnceLock<Playback>,
}

impl Page {
    /// Listens, and lets the owner in.
    fn open(typed: &WatchArgs, film: Film) -> Result<Page, Failure> {
        let port = typed.port.unwrap_or(0);
        let open = || -> std::io::Result<Page> {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
            let show = Arc::new(Show {
                door: Door::new(listener.local_addr()?.port())?,
                stage: Mutex::default(),
                film: Mutex::new(film),
                origin: OnceLock::new(),
                hands: Mutex::default(),
                playback: OnceLock::new(),
            });
            let _serves = serve::serve(listener, show.clone())?;
            show.door.invite(!typed.no_open);
            Ok(Page { show, _serves })
        };
        open().map_err(|error| {
            Failure::Cluster(format!("cannot serve a page at 127.0.0.1:{port}: {error}"))
        })
    }

    /// Serves the steps of a saved run until Ctrl-C.
    fn play(&self, playback: Playback, interrupt: &Interrupt) {
        self.show.playback.get_or_init(|| playback);
        while !interrupt.is_set() {
            thread::sleep(FRAME);
        }
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        self.show.door.close();
    }
}

impl Show {
    /// A moment of the monotonic clock in the page's time, which begins when it is first asked for.
    fn time_us(&self, moment: Duration) -> u64 {
        micros(moment.saturating_sub(*self.origin.get_or_init(monotonic)))
    }

    fn now_us(&self) -> u64 {
        self.time_us(monotonic())
    }

    /// Adds a frame of how the stage is now.
    fn cut(&self) {
        let frame = lock(&self.stage).cut(self.now_us());
        lock(&self.film).frame(&frame);
    }

    /// The single steps of a chapter of the saved run, as JSON.
    fn steps(&self, chapter: usize) -> Result<String, String> {
        let playback = self.playback.get().ok_or("no saved run is shown")?;
        playback.steps(chapter)
    }
}
