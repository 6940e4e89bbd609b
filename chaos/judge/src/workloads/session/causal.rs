//! Checks monotonic writes and writes-follow-reads on registers: no write in the causal past of a read is newer than
//! the read's source.
//!
//! Each such pair is an edge from the write to the source, and the guarantees hold if these edges close no cycle.
//! Listing them all takes operations × sessions (with all four guarantees this is causal convergence; Bouajjani et al.
//! 2017). Most of them need never be listed, because any order near that of the calls satisfies them. So the edges are
//! generated lazily:
//!
//! 1. Sort the graph of the edges known so far, with the writes as nearly in the order of their calls as it allows. A
//!    cycle is a violation, because every edge is a real constraint.
//! 2. Find the constraints that this order breaks. If there is none, the order is a witness that the guarantees hold.
//!    Otherwise add them and repeat.
//!
//! A constraint is broken only if the write is ranked between the source and the read. So a write must be followed
//! through the causal pasts only up to its *horizon*: the last read of its key whose source is ranked before it. Reads
//! are ranked as early as their pasts allow, so a replica that merely lags does not move any horizon. Writes are
//! followed in batches, one bit each.
//!
//! Each scan goes a little beyond the horizon and keeps the satisfied constraints that it meets, so that the next order
//! does not break them. This margin doubles in each round. Once it spans the history all constraints are known, which
//! bounds the number of rounds by a logarithm. A round takes writes × the distance to their horizons ÷ the size of a
//! batch.

use super::Guarantee;
use super::budget::WorkBudget;
use super::graph::OrderGraph;
use super::registers::Sources;
use super::steps::SessionSteps;

/// No node, rank or key.
const NONE: u32 = u32::MAX;

/// With more edges than this the check gives up rather than exhaust the memory.
const MAX_EDGES: usize = 1 << 26;

/// Cost of sorting and ranking a node, in budget units.
const NODE_WORK: usize = 4;

const WORDS: usize = 4;

/// A subset of the writes of a batch.
type Bits = [u64; WORDS];

/// The size of the scans. It changes the time taken, never the result.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScanSize {
    /// Writes followed at a time, at most as many as [`Bits`] holds.
    pub batch: usize,
    /// Nodes scanned beyond the last write of a batch in the first round, and steps on each side of an ambiguous read on
    /// which its source is tested first.
    pub margin: usize,
}

impl ScanSize {
    pub const DEFAULT: ScanSize = ScanSize {
        batch: 64 * WORDS,
        margin: 128,
    };
}

/// Whether the writes have an order that agrees with `graph` and with the causal past of every read. The nodes of
/// `graph` are those of [`Sources`]. `None` if the budget is exhausted first.
pub(super) fn has_write_order(
    (steps, sources): (&SessionSteps, &Sources),
    guarantees: &[Guarantee],
    mut graph: OrderGraph,
    mut scan: ScanSize,
    budget: &WorkBudget,
) -> Option<bool> {
    let predecessors = add_pasts(steps, sources, guarantees, &mut graph);
    let fixed_edges = graph.edges();
    let is_write = |node: usize| steps.all.get(node).is_some_and(|step| step.writes);
    loop {
        budget.spend(NODE_WORK * graph.nodes())?;
        let Some(order) = graph.topological_order(is_write) else {
            return Some(false);
        };
        let ranking = Ranking::new((steps, sources), &predecessors, order);
        if ranking.add_constraints(scan, &mut graph, budget)? == 0 {
            return Some(true);
        }
        graph.dedup_after(fixed_edges);
        scan.margin = (2 * scan.margin + 1).min(graph.nodes());
    }
}

/// Adds the edges that define causal pasts: a server that has a write, or serves a read, has all writes from which
/// these edges lead there. Returns the predecessors of each node along them. The added nodes stand for all that a
/// session has read, or written, so far.
fn add_pasts(
    steps: &SessionSteps,
    sources: &Sources,
    guarantees: &[Guarantee],
    graph: &mut OrderGraph,
) -> Vec<[u32; 3]> {
    let [your_writes, monotonic_reads, monotonic_writes, follow_reads] =
        Guarantee::ALL.map(|guarantee| guarantees.contains(&guarantee));
    let mut predecessors = vec![[NONE; 3]; graph.nodes()];
    let mut sessions = vec![(NONE, NONE); steps.sessions];
    for (at, step) in steps.all.iter().enumerate() {
        let (read, written) = &mut sessions[step.session];
        let source = sources[at].map_or(NONE, |source| source as u32);
        let (after_reads, after_writes) = match step.writes {
            true => (follow_reads, monotonic_writes),
            false if source == NONE => continue,
            false => (monotonic_reads, your_writes),
        };
        let only_if = |is_required: bool, node: u32| if is_required { node } else { NONE };
        predecessors[at] = [
            source,
            only_if(after_reads, *read),
            only_if(after_writes, *written),
        ];
        let mut union = |earlier: u32, new: u32| {
            if earlier == NONE || earlier == new {
                return new;
            }
            predecessors.push([earlier, new, NONE]);
            graph.add_node() as u32
        };
        if source != NONE && (monotonic_reads || follow_reads) {
            *read = union(*read, source);
        }
        if step.writes && monotonic_writes {
            *written = at as u32;
        } else if step.writes && your_writes {
            *written = union(*written, at as u32);
        }
    }
    for (node, before) in predecessors.iter().enumerate() {
        for &before in before.iter().filter(|&&before| before != NONE) {
            graph.add_edge(before as usize, node);
        }
    }
    predecessors
}

/// A node of a [`Ranking`]. It refers to other nodes by their ranks.
struct RankedNode {
    predecessors: [u32; 3],
    key: u32,
    /// [`NONE`] unless the node reads.
    source: u32,
}

/// The nodes in one topological order.
struct Ranking {
    order: Vec<u32>,
    nodes: Vec<RankedNode>,
    keys: usize,
    /// The rank of each write and that of its horizon, in order.
    writes: Vec<(usize, usize)>,
}

impl Ranking {
    fn new(
        (steps, sources): (&SessionSteps, &Sources),
        predecessors: &[[u32; 3]],
        order: Vec<u32>,
    ) -> Ranking {
        let mut ranks = vec![0; order.len()];
        for (rank, &node) in (0..).zip(&order) {
            ranks[node as usize] = rank;
        }
        let rank_of = |node: u32| ranks.get(node as usize).copied().unwrap_or(NONE);
        let mut last_reader = vec![0; order.len()];
        let mut nodes = Vec::with_capacity(order.len());
        for (rank, &node) in order.iter().enumerate() {
            let node = node as usize;
            let source = sources.get(node).copied().flatten();
            if let Some(source) = source {
                last_reader[source] = rank;
            }
            nodes.push(RankedNode {
                predecessors: predecessors[node].map(rank_of),
                key: steps.all.get(node).map_or(NONE, |step| step.key as u32),
                source: source.map_or(NONE, |source| ranks[source]),
            });
        }
        // For each key, the last read of its initial value or of a write ranked so far.
        let mut horizons = last_reader[steps.all.len()..][..steps.keys].to_vec();
        let mut writes = Vec::new();
        for (rank, &node) in order.iter().enumerate() {
            if let Some(write) = steps.all.get(node as usize).filter(|step| step.writes) {
                let horizon = &mut horizons[write.key];
                writes.push((rank, *horizon));
                *horizon = last_reader[node as usize].max(*horizon);
            }
        }
        Ranking {
            order,
            nodes,
            keys: steps.keys,
            writes,
        }
    }

    /// Adds the constraints met by one scan to `graph`. Returns the number of them that this order breaks: zero only if
    /// it breaks none at all.
    fn add_constraints(
        &self,
        scan: ScanSize,
        graph: &mut OrderGraph,
        budget: &WorkBudget,
    ) -> Option<usize> {
        let mut broken = 0;
        let mut writes_of_key = vec![Bits::default(); self.keys];
        // For each node from the batch's first write on, the writes of the batch that are in its past or are the node.
        let mut pasts: Vec<Bits> = Vec::new();
        for batch in self.writes.chunks(scan.batch) {
            let (first, last) = (batch[0].0, batch[batch.len() - 1].0);
            let horizons = batch.iter().map(|&(_, horizon)| horizon);
            let end = horizons.fold(last + scan.margin, usize::max);
            let nodes = &self.nodes[first..self.nodes.len().min(end + 1)];
            budget.spend(nodes.len() / 2)?;
            pasts.clear();
            let mut next_write = 0;
            for (rank, node) in (first..).zip(nodes) {
                let past_of = |rank: u32| {
                    let index = (rank as usize).wrapping_sub(first);
                    pasts.get(index).copied().unwrap_or_default()
                };
                let [one, two, three] = node.predecessors.map(past_of);
                let mut past: Bits = std::array::from_fn(|at| one[at] | two[at] | three[at]);
                if node.source != NONE {
                    // The past of a write is already ordered before that write.
                    let (of_key, known) = (writes_of_key[node.key as usize], past_of(node.source));
                    let mut older = std::array::from_fn(|at| past[at] & of_key[at] & !known[at]);
                    while let Some(bit) = highest(older) {
                        let write = batch[bit].0;
                        broken += usize::from(write > node.source as usize);
                        let (from, to) = (self.order[write], self.order[node.source as usize]);
                        graph.add_edge(from as usize, to as usize);
                        let known = pasts[write - first];
                        older = std::array::from_fn(|at| older[at] & !known[at]);
                    }
                }
                if batch.get(next_write).is_some_and(|write| write.0 == rank) {
                    let (word, bit) = (next_write / 64, 1 << (next_write % 64));
                    past[word] |= bit;
                    writes_of_key[node.key as usize][word] |= bit;
                    next_write += 1;
                }
                pasts.push(past);
            }
            for &(write, _) in batch {
                writes_of_key[self.nodes[write].key as usize] = Bits::default();
            }
            if graph.edges() > MAX_EDGES {
                return None;
            }
        }
        Some(broken)
    }
}

fn highest(bits: Bits) -> Option<usize> {
    let word = bits.iter().rposition(|&word| word != 0)?;
    Some(64 * word + bits[word].ilog2() as usize)
}
