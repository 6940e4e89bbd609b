//! Applies a node's link rules to every message that it sends or receives.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{LinkRules, Links, MessageKind, Rule, Side, Verdict};
use paxosctl_faults::link::{LinkCount, LinkHolds};

use crate::event::Event;
use crate::ids::ServerId;

/// The link rules of one node: those that act at this node, and its permanent rules.
#[derive(Debug)]
pub struct NodeLinks {
    node_name: String,
    links: Links,
    /// Rules that apply in addition to any loaded table.
    permanent: Vec<Rule>,
}

impl LinkHolds for NodeLinks {
    fn links(&mut self) -> &mut Links {
        &mut self.links
    }
}

impl NodeLinks {
    /// Creates the link rules of the node `node_name`, with `permanent` rules that survive later loads. The RNG is seeded from
    /// the name.
    pub fn new(node_name: &str, permanent: Vec<Rule>) -> NodeLinks {
        let seed = node_name.bytes().fold(0, |seed: u64, byte| {
            seed.wrapping_mul(31).wrapping_add(byte.into())
        });
        NodeLinks::with_seed(node_name, seed, permanent)
    }

    /// Like [`NodeLinks::new`], with an explicit seed.
    pub fn with_seed(node_name: &str, seed: u64, permanent: Vec<Rule>) -> NodeLinks {
        let mut node = NodeLinks {
            node_name: node_name.to_owned(),
            links: Links::new(seed),
            permanent,
        };
        drop(node.load(LinkRules::default()));
        node
    }

    pub fn node_name(&self) -> &str {
        &self.node_name
    }

    /// The generation of the table in force.
    pub fn generation(&self) -> u64 {
        self.links.generation()
    }

    /// Hit counts of each rule since it came into force.
    pub fn counts(&self) -> Vec<LinkCount> {
        self.links.counts()
    }

    /// Installs a table that has passed [`LinkRules::check`], in addition to the permanent rules. Returns the final counts
    /// of the rules that were removed.
    pub fn load(&mut self, mut table: LinkRules) -> Vec<LinkCount> {
        // Every node receives all rules. Discard those of other nodes, which would be scanned for each message.
        table.rules.retain(|rule| rule.acts_at(&self.node_name));
        table.rules.splice(0..0, self.permanent.iter().cloned());
        let mut ended = self.links.load(table);
        let in_force = self.links.counts();
        let in_force: BTreeSet<&str> = in_force.iter().map(|new| new.rule.as_str()).collect();
        ended.retain(|old| !in_force.contains(old.rule.as_str()));
        ended
    }

    /// Like [`NodeLinks::load`], but returns the events that report the update.
    pub fn reload(&mut self, table: LinkRules) -> Vec<Event> {
        let before = self.generation();
        let counts = self.load(table);
        let mut events = Vec::new();
        if !counts.is_empty() {
            events.push(Event::LinkCounts {
                generation: before,
                counts,
            });
        }
        events.push(Event::Links {
            generation: self.generation(),
        });
        events
    }

    /// The hit counts of the current rules, if any, for a node that is about to exit.
    pub fn last_counts(&self) -> Option<Event> {
        let counts = self.counts();
        (!counts.is_empty()).then(|| Event::LinkCounts {
            generation: self.generation(),
            counts,
        })
    }

    /// Whether no rule acts at this node.
    pub fn is_healthy(&self) -> bool {
        self.links.is_healthy()
    }

    /// Whether a connection to `to` is refused.
    pub fn refuses(&mut self, to: &str) -> bool {
        !self.is_healthy() && self.links.refuses(&self.node_name, to)
    }

    /// Decides the fate of a message sent to `to`.
    pub fn on_send(&mut self, to: &str, kind: MessageKind) -> Verdict {
        if !self.is_healthy() && self.links.breaks(&self.node_name, to) {
            return Verdict::Broken;
        }
        self.links.pass(Side::Send, &self.node_name, to, kind)
    }

    /// Like [`NodeLinks::on_send`], for a message that consumes bandwidth; see [`Links::queue`].
    pub fn on_send_sized(
        &mut self,
        to: &str,
        kind: MessageKind,
        measure: impl Fn() -> (usize, Duration),
    ) -> Verdict {
        let verdict = self.on_send(to, kind);
        self.links.queue(&self.node_name, to, verdict, measure)
    }

    /// Decides the fate of a message received from `from`.
    pub fn on_receive(&mut self, from: &str, kind: MessageKind) -> Verdict {
        self.links.pass(Side::Receive, from, &self.node_name, kind)
    }

    /// The delay of a handshake frame, which is never duplicated, or `None` if it is dropped. Its connection is new, so
    /// no reset applies to it.
    pub fn handshake(&mut self, side: Side, peer: &str) -> Option<Duration> {
        let (me, kind) = (self.node_name.as_str(), MessageKind::Control);
        let verdict = match side {
            Side::Send => {
                // A server sends to a peer only on the connection that it has dialled, which may be older.
                if [me, peer]
                    .iter()
                    .any(|name| name.parse::<ServerId>().is_err())
                {
                    self.links.connected(me, peer);
                }
                self.links.pass(Side::Send, me, peer, kind)
            }
            Side::Receive => self.on_receive(peer, kind),
        };
        verdict.copies().iter().min().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net_faults::{Distribution, LinkFault, MODE_RULE, Mode};

    fn cut(id: &str) -> LinkRules {
        let rule = Rule {
            id: id.into(),
            from: "s2".into(),
            to: "s1".into(),
            kinds: vec![MessageKind::Commit],
            types: Vec::new(),
            ports: Vec::new(),
            on: Side::Receive,
            probability: 1.0,
            what: LinkFault::Drop,
        };
        LinkRules {
            generation: 1,
            rules: vec![rule],
        }
    }

    fn count(rule: &str, hits: u64) -> LinkCount {
        LinkCount {
            rule: rule.into(),
            hits,
        }
    }

    #[test]
    fn no_table_removes_the_rules_of_the_mode() {
        let mode: Mode = "p:10".parse().expect("a mode");
        let mut node = NodeLinks::new("s1", mode.rules(MODE_RULE, "s1"));
        let ten_seconds = Verdict::Copies(vec![Duration::from_secs(10)]);
        assert_eq!(node.on_receive("s2", MessageKind::Prepare), ten_seconds);
        assert_eq!(node.load(cut("f1")), []);
        assert_eq!(node.on_receive("s2", MessageKind::Prepare), ten_seconds);
        assert_eq!(node.on_receive("s2", MessageKind::Commit), Verdict::Dropped);
        assert_eq!(node.counts(), [count("mode", 2), count("f1", 1)]);
        assert_eq!(node.load(cut("f2")), [count("f1", 1)]);
        assert_eq!(node.load(LinkRules::default()), [count("f2", 0)]);
        assert_eq!(node.on_receive("s2", MessageKind::Prepare), ten_seconds);
        assert_eq!(node.counts(), [count("mode", 3)]);
    }

    #[test]
    fn rules_of_others_are_left_out() {
        let mut node = NodeLinks::new("s1", Vec::new());
        let mut table = LinkRules::default();
        for (id, from, to, on) in [
            ("sent", "s1", "s2", Side::Send),
            ("received", "s2", "s1", Side::Receive),
            ("any", "*", "*", Side::Receive),
            ("received elsewhere", "s1", "s2", Side::Receive),
            ("sent elsewhere", "s2", "s1", Side::Send),
        ] {
            let rule = Rule {
                id: id.into(),
                from: from.into(),
                to: to.into(),
                on,
                ..cut("f1").rules.remove(0)
            };
            table.rules.push(rule);
        }
        let mine = table.for_node("s1");
        node.load(table);
        let expected = [count("sent", 0), count("received", 0), count("any", 0)];
        assert_eq!(node.counts(), expected);
        node.load(mine);
        assert_eq!(node.counts(), expected);
    }

    #[test]
    fn reload_reports_counts_of_removed_rules() {
        let mut node = NodeLinks::new("s1", Vec::new());
        assert_eq!(node.last_counts(), None);
        assert_eq!(node.reload(cut("f1")), [Event::Links { generation: 1 }]);
        node.on_receive("s2", MessageKind::Commit);
        let counts = Event::LinkCounts {
            generation: 1,
            counts: vec![count("f1", 1)],
        };
        assert_eq!(node.last_counts(), Some(counts.clone()));
        let healthy = LinkRules {
            generation: 2,
            rules: Vec::new(),
        };
        assert_eq!(
            node.reload(healthy),
            [counts, Event::Links { generation: 2 }]
        );
    }

    #[test]
    fn a_reset_spares_an_accepted_connection_but_not_an_older_one_to_the_same_peer() {
        for (peer, next) in [("s2", Verdict::Broken), ("ann", Verdict::Untouched)] {
            let mut table = cut("f1");
            let rule = &mut table.rules[0];
            (rule.from, rule.to, rule.kinds) = ("s1".into(), peer.into(), Vec::new());
            (rule.on, rule.what) = (Side::Send, LinkFault::Reset);
            let mut listener = NodeLinks::new("s1", Vec::new());
            listener.load(table);
            assert_eq!(listener.handshake(Side::Send, peer), Some(Duration::ZERO));
            assert_eq!(listener.on_send(peer, MessageKind::Control), next);
        }
    }

    #[test]
    fn handshake_is_dropped_or_takes_the_shortest_delay() {
        let mut node = NodeLinks::new("s1", Vec::new());
        assert_eq!(node.handshake(Side::Send, "s2"), Some(Duration::ZERO));
        let mut table = cut("f1");
        table.rules[0].kinds.clear();
        node.load(table.clone());
        assert_eq!(node.handshake(Side::Receive, "s2"), None);
        assert_eq!(node.handshake(Side::Send, "s2"), Some(Duration::ZERO));
        table.rules[0].what = LinkFault::Delay {
            by_us: 7000,
            jitter_us: 0,
            distribution: Distribution::Uniform,
        };
        node.load(table);
        let delay = Duration::from_millis(7);
        assert_eq!(node.handshake(Side::Receive, "s2"), Some(delay));
    }
}
