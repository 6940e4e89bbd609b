//! Derives each link's state, and quorum availability, from the active fault rules.

use paxosctl_faults::link::{LinkFault, Rule};
use paxosctl_text::time;

use super::frame::{LinkView, NodeView, QuorumView, Role};

/// The links between these nodes that some rule affects.
pub fn links<'a>(nodes: &[&'a NodeView], rules: &[Rule]) -> Vec<LinkView<'a>> {
    let pairs = nodes
        .iter()
        .flat_map(|from| nodes.iter().map(move |to| (&from.name, &to.name)));
    let links_with_rules = pairs.filter(|(from, to)| from != to).map(|(from, to)| {
        let matches_end = |end: &str, name: &str| end == "*" || end == name;
        let mut link = LinkView {
            from,
            to,
            ..LinkView::default()
        };
        let own = rules.iter();
        let own = own.filter(|rule| matches_end(&rule.from, from) && matches_end(&rule.to, to));
        own.for_each(|rule| link.apply_rule(rule));
        link
    });
    links_with_rules
        .filter(|link| !link.words.is_empty())
        .collect()
}

impl LinkView<'_> {
    fn apply_rule(&mut self, rule: &Rule) {
        let is_for_all = rule.selects_all();
        self.is_partly_blocked |= match rule.what {
            LinkFault::Drop => !is_for_all && rule.probability >= 1.0,
            LinkFault::Refuse | LinkFault::Reset => true,
            _ => false,
        };
        let ports: Vec<String> = rule.ports.iter().map(ToString::to_string).collect();
        let mut label = match rule.what {
            LinkFault::Drop if !ports.is_empty() => "dropped".into(),
            LinkFault::Drop if !is_for_all => "some types dropped".into(),
            LinkFault::Drop => {
                self.loss = 1.0 - (1.0 - self.loss) * (1.0 - rule.probability);
                match rule.probability < 1.0 {
                    true => format!("{:.0}% loss", rule.probability * 100.0),
                    false => "blocked".into(),
                }
            }
            LinkFault::Delay { by_us, .. } => {
                self.delay_us += by_us;
                format!("+{}", time(by_us))
            }
            LinkFault::Duplicate { copies } => format!("{copies} copies"),
            LinkFault::Refuse => "refused".into(),
            LinkFault::Reset => "reset".into(),
            LinkFault::Reorder { .. } => "reordered".into(),
            LinkFault::Bandwidth { bytes_per_s } => format!("{bytes_per_s} B/s"),
        };
        if !ports.is_empty() {
            label = format!("{label} on port {}", ports.join(", "));
        }
        // A rule may be applied at both ends.
        if !self.words.contains(&label) {
            self.words.push(label);
        }
    }
}

/// Finds the best candidate for a quorum. A leader needs responses from a majority, whose members need not reach each
/// other. Ties go to the leader's group.
pub fn majority<'a>(nodes: &[&'a NodeView], links: &[LinkView]) -> QuorumView<'a> {
    let servers = || nodes.iter().filter(|node| node.kind == Role::Server);
    let needed = servers().count() / 2 + 1;
    let best = |states: &[&str], separates: fn(&LinkView) -> bool| {
        let is_cut = |ends: [&str; 2]| {
            let between = |link: &LinkView| ends.contains(&link.from) && ends.contains(&link.to);
            links.iter().any(|link| separates(link) && between(link))
        };
        let is_voter = |node: &&&NodeView| {
            node.state.is_some_and(|state| states.contains(&state)) && !node.is_barred
        };
        let voters = || servers().filter(is_voter);
        let groups = voters().map(|hub| {
            let names = voters().map(|node| node.name.as_str());
            let reached = names.filter(|name| !is_cut([name, &hub.name]));
            (reached.collect::<Vec<_>>(), hub.leads)
        });
        let best =
            groups.max_by_key(|(group, leads)| (group.len().min(needed), *leads, group.len()));
        best.map_or_default(|(group, _)| group)
    };
    QuorumView {
        needed,
        together: best(&["up"], |link| link.loss >= 1.0 || link.is_partly_blocked),
        possible: best(&["up", "partly up"], |link| link.loss >= 1.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The best quorum candidate among s1 to s5, where s1 is the leader and s5 is down.
    fn together(cuts: &[(&str, &str)]) -> String {
        let server = |number| NodeView {
            name: format!("s{number}"),
            kind: Role::Server,
            state: Some(if number == 5 { "down" } else { "up" }),
            leads: number == 1,
            ..NodeView::default()
        };
        let nodes: Vec<NodeView> = (1..=5).map(server).collect();
        let nodes: Vec<&NodeView> = nodes.iter().collect();
        let cut = |(from, to): &(&str, &str)| Rule::new("f1", from, to, LinkFault::Drop);
        let rules: Vec<Rule> = cuts.iter().map(cut).collect();
        let majority = majority(&nodes, &links(&nodes, &rules));
        assert_eq!(majority.needed, 3);
        majority.together.join(" ")
    }

    #[test]
    fn quorum_needs_running_servers_and_two_way_links() {
        assert_eq!(together(&[]), "s1 s2 s3 s4");
        assert_eq!(together(&[("s2", "s1")]), "s1 s3 s4");
        assert_eq!(together(&[("s1", "*")]), "s2 s3 s4");
        assert_eq!(together(&[("s1", "*"), ("*", "s2")]), "s3 s4");
    }
}
