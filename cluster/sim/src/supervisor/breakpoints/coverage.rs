//! Coverage by *probes*: breakpoints that are removed from all processes at their first hit.
//!
//! Functions are probed during startup, and again from the beginning of the run. The sites of a function are probed once it has been entered.

use std::collections::BTreeMap;

use super::programs::ProgramId;
use super::{Breakpoints, Point};
use crate::code::{Coverage, Hit, Origin};
use crate::supervisor::clock::Nanos;

#[derive(Default)]
pub struct Probes {
    /// By address.
    pub pending: BTreeMap<u64, Hit>,
    hits: Vec<Hit>,
}

impl Breakpoints {
    fn probe(&mut self, id: ProgramId, probes: Vec<(u64, Hit)>) {
        let program = &mut self.programs[id];
        for (address, hit) in probes {
            if !program.probes.pending.contains_key(&address)
                && program
                    .symbols()
                    .is_some_and(|it| it.opcode(address).is_some())
            {
                program.probes.pending.insert(address, hit);
                self.journal.push(Point::Code(id, address));
            }
        }
    }

    pub(super) fn probe_functions(&mut self, id: ProgramId) {
        let Some(symbols) = self.programs[id]
            .symbols()
            .filter(|_| self.coverage.is_some())
        else {
            return;
        };
        let wanted = symbols
            .functions
            .iter()
            .enumerate()
            .filter(|(index, function)| {
                symbols.origin(*index) != Origin::Standard || function.wraps_closure()
            });
        let probes = wanted.flat_map(|(function, _)| {
            symbols.own_starts(function).map(move |start| {
                (
                    start,
                    Hit {
                        function,
                        site: None,
                        synchronizes: false,
                        at_us: None,
                    },
                )
            })
        });
        self.probe(id, probes.collect());
    }

    /// Of a dependency, only the sites that synchronize are probed.
    fn probe_sites(&mut self, id: ProgramId, entry: Hit) {
        let is_wanted = self.began.is_some()
            && entry.site.is_none()
            && self.coverage.as_ref().is_some_and(|it| it.has_sites);
        let Some(symbols) = self.programs[id].symbols().filter(|_| is_wanted) else {
            return;
        };
        let origin = symbols.origin(entry.function);
        let sites = symbols
            .sites(entry.function)
            .into_iter()
            .filter(|it| it.synchronizes || origin != Origin::Dependency)
            .filter(|it| !symbols.is_shared(it.address));
        self.probe(
            id,
            sites
                .map(|it| {
                    (
                        it.address,
                        Hit {
                            site: Some(it.number),
                            synchronizes: it.synchronizes,
                            ..entry
                        },
                    )
                })
                .collect(),
        );
    }

    pub(super) fn begin(&mut self, now: Nanos) {
        self.began = Some(now);
        for id in 0..self.programs.len() {
            self.probe_functions(id);
            // A thread's loop is entered only once.
            self.programs[id]
                .probes
                .hits
                .clone()
                .into_iter()
                .for_each(|hit| self.probe_sites(id, hit));
        }
    }

    pub(super) fn cover(&mut self, point: Point, now: Nanos) {
        if let Point::Code(id, address) = point
            && let Some(mut hit) = self.programs[id].probes.pending.remove(&address)
        {
            hit.at_us = self.run_time_us(now);
            if !self.has_ended {
                self.programs[id].probes.hits.push(hit);
            }
            self.journal.push(point);
            self.probe_sites(id, hit);
        }
    }

    pub(super) fn coverage(&self) -> Vec<Coverage> {
        let programs = self.residents().filter_map(|program| {
            let (options, symbols) = self.coverage.as_ref().zip(program.symbols())?;
            let checksum = symbols.checksum();
            let mut catalog = if options.known.contains(&checksum) {
                Vec::new()
            } else {
                symbols.catalog().to_vec()
            };
            let companions = self.companions(program);
            for (function, entry) in catalog.iter_mut().enumerate().take(symbols.functions.len()) {
                if entry.origin != Origin::Standard {
                    entry.selector = symbols.selector(function, &companions);
                }
            }
            Some(Coverage {
                path: program.path.clone(),
                checksum,
                is_previous: !program.is_current,
                catalog,
                hits: program.probes.hits.clone(),
            })
        });
        programs.collect()
    }
}
