//! Test harness of the end-to-end tests: registration, tiers, and skipping at run time.
//!
//! The standard harness cannot skip a test once it has started, so a test whose prerequisite is missing would be reported
//! as passed. Here [`require`] unwinds out of the test, which is then reported as ignored, with the reason.
//!
//! | attribute | runs |
//! |---|---|
//! | `#[apply(fast!)]` | in both tiers |
//! | `#[apply(slow!)]` | in the full tier: with `--include-ignored` or `--ignored` |
//! | `#[apply(costly!)]` | in the full tier, unless `TEST_SKIP_COSTLY=1`, which `.ci/run` sets without `--all` |
//! | `#[apply(simulated!)]` | in the full tier, with its plans in virtual time |
//! | `#[apply(alone!)]` | in the full tier, with no other test in progress |
//! | `#[apply(role!)]` | never as a test; `PROGRAM --role NAME` calls it in a child process |
//!
//! `costly!` may also stand directly above `simulated!` or `alone!`. A generated test uses [`Test::costly_if`].

mod costs;
mod pool;
mod prerequisites;

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};
use std::thread;

use libtest_mimic::{Arguments, Completion, Trial};
use pool::Pool;
pub use prerequisites::{Need, find_program, require, skip, unavailable};

/// First argument of a child process that runs a role.
pub const ROLE_FLAG: &str = "--role";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A slow test that loads the machine, or measures its load.
    Alone,
    /// A slow test that runs a plan in real time and leaves the CPU mostly idle.
    Paced,
    Slow,
    Fast,
}

/// The total weight of the tests that share one core.
const CORE_WEIGHT: usize = 8;

impl Kind {
    fn weight(self) -> usize {
        match self {
            Kind::Alone => usize::MAX,
            Kind::Paced => 2,
            Kind::Slow | Kind::Fast => 3,
        }
    }
}

pub struct Test {
    name: String,
    kind: Kind,
    is_costly: bool,
    body: Box<dyn FnOnce() + Send>,
}

impl Test {
    /// `module` is the caller's `module_path!()`.
    pub fn new(module: &str, name: &str, kind: Kind, body: impl FnOnce() + Send + 'static) -> Test {
        let (_crate, module) = module.split_once("::").expect("tests live in modules");
        Test {
            name: format!("{module}::{name}"),
            kind,
            is_costly: false,
            body: Box::new(body),
        }
    }

    /// Marks a test of the full tier as too expensive for the time limit of `.ci/run`.
    pub fn costly_if(self, is_costly: bool) -> Test {
        assert!(
            !is_costly || self.kind != Kind::Fast,
            "{} is both fast and costly",
            self.name
        );
        Test { is_costly, ..self }
    }
}

/// A source of tests. Submit one with `inventory::submit!` to generate tests from a table or a directory.
pub struct Tests(pub fn() -> Vec<Test>);
inventory::collect!(Tests);

pub struct Role(pub &'static str, pub fn());
inventory::collect!(Role);

macro_rules! register {
    ($kind:ident $([costly = $is_costly:literal])? $(#[$meta:meta])* fn $name:ident() $body:block) => {
        $(#[$meta])*
        fn $name() $body

        inventory::submit!($crate::harness::Tests(|| {
            let kind = $crate::harness::Kind::$kind;
            let test = $crate::harness::Test::new(module_path!(), stringify!($name), kind, $name);
            vec![test$(.costly_if($is_costly))?]
        }));
    };
}

macro_rules! fast {
    ($($function:tt)*) => { register!(Fast $($function)*); };
}

macro_rules! slow {
    ($($function:tt)*) => { register!(Slow $($function)*); };
}

macro_rules! costly {
    ($(#[doc = $doc:literal])* #[apply($attribute:ident!)] $($function:tt)*) => {
        $attribute!([costly = true] $(#[doc = $doc])* $($function)*);
    };
    ($($function:tt)*) => { slow!([costly = true] $($function)*); };
}

macro_rules! simulated {
    ($([$($option:tt)*])? $(#[$meta:meta])* fn $name:ident() $body:block) => {
        slow!($([$($option)*])? $(#[$meta])* fn $name() {
            $crate::support::virtual_time::in_virtual_time(|| $body)
        });
    };
}

macro_rules! alone {
    ($($function:tt)*) => { register!(Alone $($function)*); };
}

macro_rules! role {
    ($(#[$meta:meta])* fn $name:ident() $body:block) => {
        $(#[$meta])*
        fn $name() $body

        inventory::submit!($crate::harness::Role(stringify!($name), $name));
    };
}

/// Unwind payload of a skipped test.
struct Skipped(String);

static FULL_TIER: OnceLock<bool> = OnceLock::new();

pub fn is_full_tier() -> bool {
    FULL_TIER.get().copied().unwrap_or_default()
}

fn skips_costly_tests() -> bool {
    std::env::var("TEST_SKIP_COSTLY").is_ok_and(|value| value == "1")
}

pub fn main() -> ExitCode {
    let mut args = std::env::args().skip(1);
    if args.next().as_deref() == Some(ROLE_FLAG) {
        run_role(&args.next().expect("the name of a role"));
        return ExitCode::SUCCESS;
    }
    let mut arguments = Arguments::from_args();
    FULL_TIER.get_or_init(|| arguments.ignored || arguments.include_ignored);

    let sources = inventory::iter::<Tests>.into_iter();
    let mut tests: Vec<Test> = sources.flat_map(|source| source.0()).collect();
    let mut names = BTreeSet::new();
    for Test { name, .. } in &tests {
        assert!(
            names.insert(name),
            "{name} is registered twice; `costly!` must be the first of two attributes"
        );
    }
    // Long tests start first, so that no core idles at the end.
    tests.sort_by(|a, b| (a.kind, &a.name).cmp(&(b.kind, &b.name)));

    let capacity = CORE_WEIGHT * thread::available_parallelism().map_or(1, usize::from);
    // Enough threads to fill the pool. Each further thread would make every fork slower.
    arguments
        .test_threads
        .get_or_insert(capacity / Kind::Paced.weight());
    let pool = Pool::new(capacity);
    let trials = tests.into_iter().map(|test| trial(test, Arc::clone(&pool)));
    let conclusion = libtest_mimic::run(&arguments, trials.collect());
    costs::print_highest();
    conclusion.exit_code()
}

fn run_role(name: &str) {
    let roles = inventory::iter::<Role>.into_iter();
    let matching: Vec<&Role> = roles.filter(|role| role.0 == name).collect();
    assert_eq!(matching.len(), 1, "roles named {name}");
    matching[0].1();
}

fn trial(test: Test, pool: Arc<Pool>) -> Trial {
    let Test {
        name,
        kind,
        is_costly,
        body,
    } = test;
    if kind != Kind::Fast && !is_full_tier() {
        // The ignored flag would print no reason.
        return Trial::ignorable_test(name, || Ok(Completion::ignored_with("needs the full tier")));
    }
    if is_costly && skips_costly_tests() {
        return Trial::ignorable_test(name, || {
            Ok(Completion::ignored_with("costly, and TEST_SKIP_COSTLY=1"))
        });
    }
    let trial = Trial::ignorable_test(name.clone(), move || {
        let _permit = pool.acquire(kind.weight());
        // A named thread puts the test's name into panic messages.
        let runner = thread::Builder::new().name(name.clone());
        let result = costs::measure(name, || runner.spawn(body).expect("a thread").join());
        match result.map_err(|payload| payload.downcast::<Skipped>()) {
            Ok(()) => Ok(Completion::Completed),
            Err(Ok(skipped)) => Ok(Completion::ignored_with(skipped.0)),
            Err(Err(panic)) => resume_unwind(panic),
        }
    });
    trial.with_ignored_flag(kind != Kind::Fast)
}
