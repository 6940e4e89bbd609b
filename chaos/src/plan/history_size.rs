//! Warns of loads whose history would not fit into memory.

use paxosctl_text::grouped;

use super::{Lint, Plan, TrafficAction};
use crate::workload::{ELEMENTS_READ_PER_OPERATION, ModelExt, OpKind, Readback, THIN_READS_ABOVE};

/// A history of this size needs several GiB of memory.
const MAX_HISTORY_MIB: f64 = 1024.0;
/// Bytes of a number in a list.
const NUMBER_BYTES: f64 = 7.0;

/// Estimates the values in the history of a register, set or log, from the loads that have a rate.
pub(super) fn lint(plan: &Plan) -> Option<Lint> {
    let spec = plan.workload.spec();
    if !matches!(spec.readback, Readback::Key | Readback::Collection) {
        return None;
    }
    let (mut history_bytes, mut stored_bytes, mut full_reads, mut line) = (0.0, 0.0, 0.0, None);
    let (mut has_read_mix, mut has_bytes) = (false, false);
    for traffic in &plan.traffic {
        let TrafficAction::Load { load, .. } = &traffic.what else {
            continue;
        };
        let Some((work, rate)) = load.work.as_ref().zip(load.rate) else {
            continue;
        };
        let total: u32 = work.mix.iter().map(|(_, weight)| weight).sum();
        let operations = rate * load.lasts.as_secs_f64();
        let reads = work.mix.iter().filter(|(kind, _)| *kind == OpKind::Read);
        let reads = operations * f64::from(reads.map(|it| it.1).sum::<u32>()) / f64::from(total);
        let value_bytes = (f64::from(load.bytes.0 + load.bytes.1) / 2.0).max(NUMBER_BYTES);
        history_bytes += operations * value_bytes;
        has_bytes |= value_bytes > NUMBER_BYTES;
        has_read_mix |=
            reads > 0.0 && spec.readback == Readback::Collection && work.mix != spec.default_mix;
        if plan.workload.is_collection() {
            stored_bytes += (operations - reads) * value_bytes / f64::from(work.keys.max(1));
            let keys = f64::from(work.keys.max(1));
            full_reads += match work.thins_reads(plan.workload) {
                true => thinned_reads(reads, (operations - reads) / keys, keys),
                false => reads,
            };
        }
        line = line.or(Some((traffic.line, load)));
    }
    let mib = (history_bytes + full_reads * stored_bytes / 2.0) / f64::from(1 << 20);
    let size = grouped((mib / 1024.0).round() as u64);
    let more: &[&str] = if has_bytes {
        &["for", "bytes"]
    } else {
        &["for"]
    };
    line.filter(|_| mib > MAX_HISTORY_MIB).map(|(line, load)| Lint {
        line,
        message: format!("the history will hold about {size} GiB of values, and checking it needs more memory than that"),
        help: if has_read_mix {
            format!("each read returns a whole collection: remove `mix`, or {}", load.advice(more))
        } else {
            load.advice(more)
        },
    })
}

/// The number of `reads` that would return as many elements as the thinned reads do, if each of `keys` collections grows to `elements`.
fn thinned_reads(reads: f64, elements: f64, keys: f64) -> f64 {
    let unthinned = (THIN_READS_ABOVE as f64 / elements).min(1.0).powi(2);
    reads * unthinned + (1.0 - unthinned) * 2.0 * keys * ELEMENTS_READ_PER_OPERATION as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_names_only_keys_that_the_load_has() {
        let help = |keys: &str| {
            let load = format!("{{at: 0s, for: 10h, load: {{clients: 4, rate: 2000/s{keys}}}}}");
            let text = format!(
                "version: 1\nsystem: redis\ncluster: {{servers: 3}}\nworkload: set\ntraffic: [{load}]"
            );
            let plan = crate::plan::parse("plan.yaml".as_ref(), &text).expect("a plan");
            let warning = lint(&plan).expect("a warning");
            assert!(warning.message.contains(" GiB of"), "{}", warning.message);
            warning.help
        };
        assert_eq!(help(""), "lower `rate` or `for`");
        assert_eq!(help(", bytes: 100"), "lower `rate`, `for` or `bytes`");
        assert!(help(", mix: {add: 1, read: 1}").contains("remove `mix`"));
    }
}
