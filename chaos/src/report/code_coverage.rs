//! Shows code coverage: as a summary by package, as a list of functions, and as LCOV.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;

use paxosctl_judge::OrderBy;

use super::document::terminal::{TerminalStyle, TerminalWriter};
use super::stacks::short_name;
use super::table::{ReportTable, Tone, toned_cell};
use super::text::{grouped, sanitize};
use crate::saved::result::{
    CodeCoverage, CodeOrigin, CodeSummary, FunctionCoverage, Reached, RunResult, UnitCoverage,
};
use crate::system::Release;

/// The packages of a short table.
pub(super) const FEW_UNITS: usize = 12;
const MAX_NEVER_REACHED: usize = 12;
/// Parts of the names of the functions that a test of faults should reach, the most telling first.
const TELLING_WORDS: [&str; 12] = [
    "restor", "recover", "install", "snapshot", "truncat", "replay", "repair", "compact",
    "persist", "elect", "vote", "leader",
];

impl Reached {
    fn label(self) -> &'static str {
        match self {
            Reached::Never => "never",
            Reached::NotObservable => "not observable",
            Reached::WithFaults => "only with faults",
            Reached::WithoutFaults => "without faults",
        }
    }
}

impl UnitCoverage {
    fn counts(&self) -> [u64; 4] {
        [
            self.without_faults,
            self.with_faults,
            self.never,
            self.not_observable,
        ]
    }
}

fn sum<'a>(units: impl Iterator<Item = &'a UnitCoverage>) -> [u64; 4] {
    units.fold([0; 4], |sum, unit| {
        std::array::from_fn(|index| sum[index] + unit.counts()[index])
    })
}

impl CodeSummary {
    /// The directory that the program's own packages or files share.
    fn own_root(&self) -> &str {
        let paths = self
            .units
            .iter()
            .filter(|it| it.is_own && it.name.contains('/'))
            .map(|it| &it.name);
        let first = paths.clone().next().map_or("", String::as_str);
        first
            .rmatch_indices('/')
            .map(|(at, _)| &first[..=at])
            .find(|root| paths.clone().all(|it| it.starts_with(root)))
            .unwrap_or_default()
    }

    pub fn table(&self, max_units: usize) -> ReportTable {
        let (shown, rest) = self.units.split_at(max_units.min(self.units.len()));
        let root = self.own_root();
        let named = shown.iter().map(|it| {
            (
                if it.is_own {
                    it.name.strip_prefix(root).unwrap_or(&it.name).to_owned()
                } else {
                    format!("{} (dependency)", it.name)
                },
                it.counts(),
            )
        });
        let sums =
            [(true, "other own code"), (false, "other dependencies")].map(|(is_own, name)| {
                (
                    name.to_owned(),
                    sum(rest.iter().filter(|it| it.is_own == is_own)),
                )
            });
        let rows = named
            .chain(sums)
            .filter(|it| it.1 != [0; 4])
            .map(|(name, counts)| {
                [name]
                    .into_iter()
                    .chain(counts.map(grouped))
                    .map(|it| toned_cell(&it, Tone::Plain))
                    .collect()
            });
        ReportTable {
            title: "Functions reached",
            header: vec![
                "package or file",
                "without faults",
                "only with faults",
                "never",
                "not observable",
            ],
            right: vec![1, 2, 3, 4],
            wraps: vec![0],
            rows: rows.collect(),
        }
    }

    /// A labelled list of the program's own functions that never ran.
    pub fn gaps(&self) -> Option<(&'static str, String)> {
        let [_, _, never, _] = sum(self.units.iter().filter(|it| it.is_own));
        let mut text =
            Vec::from_iter(self.never_reached.iter().map(|it| short_name(it))).join(", ");
        if let more @ 1.. = never.saturating_sub(self.never_reached.len() as u64) {
            let _ = write!(
                text,
                " and {} more, which `paxosctl coverage DIR --never` lists",
                grouped(more)
            );
        }
        (never > 0).then_some(("own functions never reached", text))
    }
}

impl CodeCoverage {
    /// `None` if no function is known.
    pub fn summary(&self) -> Option<CodeSummary> {
        let (mut units, mut never) = (Vec::new(), Vec::new());
        for ((origin, name), functions) in self.by_unit(Release::Current) {
            let count =
                |reached| functions.iter().filter(|it| it.reached == reached).count() as u64;
            let unit = UnitCoverage {
                name: name.to_owned(),
                is_own: origin == CodeOrigin::Own,
                without_faults: count(Reached::WithoutFaults),
                with_faults: count(Reached::WithFaults),
                never: count(Reached::Never),
                not_observable: count(Reached::NotObservable),
            };
            never.extend(
                functions
                    .iter()
                    .filter(|it| unit.is_own && it.reached == Reached::Never)
                    .map(|it| &it.definition.function),
            );
            units.push(unit);
        }
        units.order_by(|it| (!it.is_own, Reverse(it.without_faults + it.with_faults)));
        never.sort_by_cached_key(|name| {
            let last = short_name(name)
                .rsplit(['.', ':'])
                .next()
                .unwrap_or_default()
                .to_lowercase();
            TELLING_WORDS
                .iter()
                .position(|word| last.contains(word))
                .unwrap_or(usize::MAX)
        });
        (!units.is_empty()).then(|| CodeSummary {
            units,
            never_reached: never.into_iter().take(MAX_NEVER_REACHED).cloned().collect(),
        })
    }

    /// The table of all packages.
    pub fn text(&self, style: TerminalStyle) -> String {
        let (mut out, summary) = (
            TerminalWriter::new(style),
            self.summary().unwrap_or_default(),
        );
        out.sheet(&summary.table(usize::MAX));
        if let Some((label, names)) = summary.gaps() {
            out.wrapped(&format!("{label}: {names}"), 0, 2);
        }
        self.with_notes(out)
    }

    /// A line for each of the `wanted` functions.
    pub fn function_list(
        &self,
        wanted: &dyn Fn(&FunctionCoverage) -> bool,
        style: TerminalStyle,
    ) -> String {
        let mut out = TerminalWriter::new(style);
        let mut is_empty = true;
        for (release, remark) in [
            (Release::Current, ""),
            (Release::Previous, " (previous release)"),
        ] {
            for ((origin, name), mut functions) in self.by_unit(release) {
                functions.retain(|function| wanted(function));
                if functions.is_empty() {
                    continue;
                }
                is_empty = false;
                let origin = if origin == CodeOrigin::Own {
                    ""
                } else {
                    " (dependency)"
                };
                out.title(&sanitize(&format!("{name}{origin}{remark}")));
                for function in functions {
                    let (label, position) =
                        (function.reached.label(), function.definition.position());
                    let full = &function.definition.function;
                    let name = match &function.selector {
                        Some(selector) => selector.clone(),
                        // Its parameters tell an overload from the others.
                        None if full.contains("::") => full.clone(),
                        None => short_name(full),
                    };
                    out.line(sanitize(&format!("  {label:<16}  {name}  {position}")).trim_end());
                }
            }
        }
        if is_empty {
            out.line("no function matches; compilers drop unused functions, and inlined ones need debug information");
        }
        self.with_notes(out)
    }

    fn with_notes(&self, mut out: TerminalWriter) -> String {
        self.notes
            .iter()
            .for_each(|note| out.wrapped(&format!("note: {note}"), 0, 2));
        out.finish()
    }

    /// A tracefile with the first line of each observable function; empty without source locations.
    pub fn lcov(&self) -> String {
        let mut files = BTreeMap::<&str, BTreeMap<String, (u32, bool)>>::new();
        for FunctionCoverage {
            definition,
            reached,
            ..
        } in self
            .by_unit(Release::Current)
            .into_values()
            .flatten()
            .filter(|it| it.reached != Reached::NotObservable)
        {
            if let (Some(file), Some(line @ 1..)) = (&definition.file, definition.line) {
                let (functions, name) = (files.entry(file).or_default(), &definition.function);
                let name = match functions.get(name) {
                    Some(&(other, _)) if other != line => format!("{name}:{line}"),
                    _ => name.clone(),
                };
                functions.entry(name).or_insert((line, false)).1 |= *reached != Reached::Never;
            }
        }
        let mut out = String::new();
        for (file, functions) in files {
            let (mut calls, mut lines) = (String::new(), BTreeMap::<u32, u8>::new());
            let _ = writeln!(out, "SF:{}", sanitize(file));
            for (name, &(line, is_hit)) in &functions {
                // LCOV 1 ends a name at a comma.
                let (name, hits) = (sanitize(name).replace(',', ";"), u8::from(is_hit));
                let _ =
                    writeln!(out, "FN:{line},{name}").and(writeln!(calls, "FNDA:{hits},{name}"));
                *lines.entry(line).or_default() |= hits;
            }
            let _ = writeln!(
                out,
                "{calls}FNF:{}\nFNH:{}",
                functions.len(),
                functions.values().filter(|it| it.1).count()
            );
            out.extend(
                lines
                    .iter()
                    .map(|(line, hits)| format!("DA:{line},{hits}\n")),
            );
            let _ = writeln!(
                out,
                "LF:{}\nLH:{}\nend_of_record",
                lines.len(),
                lines.values().filter(|it| **it > 0).count()
            );
        }
        out
    }
}

impl RunResult {
    pub(super) fn code_summary(&self) -> Option<&CodeSummary> {
        self.simulation.as_ref()?.code_coverage.as_ref()
    }

    pub(super) fn code_table(&self, max_units: usize) -> ReportTable {
        self.code_summary()
            .unwrap_or(&CodeSummary::default())
            .table(max_units)
    }
}
