//! Strongly connected components (Tarjan 1972, with the one array of Pearce 2016), in linear time.

/// A directed graph whose nodes are numbers.
pub trait Digraph {
    /// Number of nodes.
    fn len(&self) -> usize;

    /// The node's next successor. `cursor` starts at 0 and tracks the iteration.
    fn next_successor(&self, node: u32, cursor: &mut u32) -> Option<u32>;
}

/// The components with more than one node. All other nodes are in no cycle.
#[derive(Debug, Default)]
pub struct Components {
    members: Vec<u32>,
    /// End offset of each component in `members`.
    ends: Vec<usize>,
}

impl Components {
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u32]> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let ranges = starts.zip(&self.ends);
        ranges.map(|(start, &end)| &self.members[start..end])
    }
}

struct DfsFrame {
    node: u32,
    cursor: u32,
    is_root: bool,
}

/// Finds the components that are reachable from `roots`.
pub fn components(graph: &impl Digraph, roots: impl Iterator<Item = u32>) -> Components {
    let mut found = Components::default();
    // Pearce's `rindex`: 0 if unvisited, then the lowlink, and finally a component number above all lowlinks.
    let mut order = vec![0_u32; graph.len()];
    let mut number = 1;
    let mut done = u32::MAX;
    let mut stack: Vec<DfsFrame> = Vec::new();
    let mut waiting: Vec<u32> = Vec::new();
    for root in roots {
        if order[root as usize] != 0 {
            continue;
        }
        stack.push(enter(root, &mut order, &mut number));
        while let Some(here) = stack.last_mut() {
            if let Some(next) = graph.next_successor(here.node, &mut here.cursor) {
                if order[next as usize] == 0 {
                    stack.push(enter(next, &mut order, &mut number));
                } else {
                    update_lowlink(here, next, &mut order);
                }
                continue;
            }
            let Some(here) = stack.pop() else { break };
            if here.is_root {
                let lowlink = order[here.node as usize];
                let first = waiting
                    .iter()
                    .rposition(|&node| order[node as usize] < lowlink);
                let first = first.map_or(0, |last| last + 1);
                number -= 1 + (waiting.len() - first) as u32;
                if first < waiting.len() {
                    found.members.push(here.node);
                    found.members.extend(&waiting[first..]);
                    found.ends.push(found.members.len());
                }
                for node in waiting.drain(first..) {
                    order[node as usize] = done;
                }
                order[here.node as usize] = done;
                done -= 1;
            } else {
                waiting.push(here.node);
            }
            if let Some(before) = stack.last_mut() {
                update_lowlink(before, here.node, &mut order);
            }
        }
    }
    found
}

fn enter(node: u32, order: &mut [u32], number: &mut u32) -> DfsFrame {
    order[node as usize] = *number;
    *number += 1;
    DfsFrame {
        node,
        cursor: 0,
        is_root: true,
    }
}

/// Records an edge to a visited node.
fn update_lowlink(here: &mut DfsFrame, next: u32, order: &mut [u32]) {
    if order[next as usize] < order[here.node as usize] {
        order[here.node as usize] = order[next as usize];
        here.is_root = false;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    struct Matrix(Vec<Vec<bool>>);

    impl Digraph for Matrix {
        fn len(&self) -> usize {
            self.0.len()
        }

        fn next_successor(&self, node: u32, cursor: &mut u32) -> Option<u32> {
            let row = &self.0[node as usize];
            let next = (*cursor as usize..row.len()).find(|&to| row[to])?;
            *cursor = next as u32 + 1;
            Some(next as u32)
        }
    }

    proptest! {
        #![proptest_config(test_settings::seeded(256))]

        #[test]
        fn components_match_mutual_reachability(
            cells in proptest::collection::vec(proptest::bool::weighted(0.2), 64),
        ) {
            let rows: Vec<Vec<bool>> = cells.chunks(8).map(<[bool]>::to_vec).collect();
            let mut reaches = rows.clone();
            for middle in 0..8 {
                for from in 0..8 {
                    for to in 0..8 {
                        reaches[from][to] |= reaches[from][middle] && reaches[middle][to];
                    }
                }
            }
            let found = components(&Matrix(rows), 0..8);
            let mut component = [None; 8];
            for (number, members) in found.iter().enumerate() {
                prop_assert!(members.len() > 1);
                for &member in members {
                    prop_assert_eq!(component[member as usize].replace(number), None);
                }
            }
            for from in 0..8 {
                for to in (0..8).filter(|&to| to != from) {
                    let together = component[from].is_some() && component[from] == component[to];
                    prop_assert_eq!(together, reaches[from][to] && reaches[to][from]);
                }
            }
        }
    }
}
