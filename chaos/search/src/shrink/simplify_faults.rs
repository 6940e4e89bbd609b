//! Generates simpler variants of a fault.

use paxosctl_engine::fault::{
    FaultSpec, GroupMember, LinkSelector, NodeSelector, ParamValue, Params, Partition,
    PartitionShape, Selector, ServerMode,
};

/// Generates variants of a fault's parts, most promising first. Not all are simpler; [`super::complexity`] decides that.
pub(super) struct FaultSimplifier {
    /// All servers, starting with those that the fault probably affects.
    pub guesses: Vec<String>,
    pub clients: Vec<String>,
}

impl FaultSimplifier {
    pub fn candidates(&self, spec: &FaultSpec) -> Vec<FaultSpec> {
        let with_params = simpler_params(spec).into_iter();
        let with_params = with_params.map(|params| FaultSpec {
            params,
            ..spec.clone()
        });
        let on = match &spec.on {
            Selector::Partition(partition) => {
                let simpler = self.partitions(partition).into_iter();
                let simpler = simpler.map(|cut| FaultSpec::cut(cut).with_ports(&spec.ports()));
                return with_params.chain(simpler).collect();
            }
            // With another status, a correct caller may draw other conclusions about its request.
            Selector::Calls(_) => return Vec::new(),
            Selector::Nodes(nodes) => self
                .nodes(nodes)
                .into_iter()
                .map(Selector::Nodes)
                .collect::<Vec<Selector>>(),
            Selector::Links(links) => self.links(links).into_iter().map(Selector::Links).collect(),
            Selector::Modes(modes) => {
                let simpler = simpler_lists(modes, &|mode| {
                    let servers = self.nodes(&mode.servers).into_iter();
                    servers
                        .map(|servers| ServerMode {
                            servers,
                            ..mode.clone()
                        })
                        .collect()
                });
                simpler.into_iter().map(Selector::Modes).collect()
            }
        };
        with_params
            .chain(on.into_iter().map(|on| FaultSpec { on, ..spec.clone() }))
            .collect()
    }

    fn nodes(&self, on: &NodeSelector) -> Vec<NodeSelector> {
        let servers = || self.guesses.iter().map(|server| NodeSelector::node(server));
        match on {
            NodeSelector::Balancer | NodeSelector::Role(_) => Vec::new(),
            NodeSelector::Clients => self
                .clients
                .iter()
                .map(|client| NodeSelector::node(client))
                .collect(),
            NodeSelector::Named(names) => {
                let lists = simpler_lists(names, &|_| Vec::new());
                lists.into_iter().map(NodeSelector::Named).collect()
            }
            NodeSelector::Several(several) => {
                let lists = simpler_lists(several, &|on| self.nodes(on)).into_iter();
                lists
                    .map(|mut list| match list.len() {
                        1 => list.remove(0),
                        _ => NodeSelector::Several(list),
                    })
                    .collect()
            }
            NodeSelector::All => servers().chain([NodeSelector::Servers]).collect(),
            NodeSelector::Random(count) => {
                let all = self.guesses.iter().take(usize::from(*count)).cloned();
                let fewer = [NodeSelector::Named(all.collect()), NodeSelector::Random(1)];
                servers().chain(fewer).collect()
            }
            _ => servers().collect(),
        }
    }

    fn links(&self, links: &[LinkSelector]) -> Vec<Vec<LinkSelector>> {
        simpler_lists(links, &|link| {
            let with = |from: &NodeSelector, to: &NodeSelector| LinkSelector {
                from: from.clone(),
                to: to.clone(),
            };
            let from = self.nodes(&link.from);
            let from = from.iter().map(|from| with(from, &link.to));
            let to = self.nodes(&link.to);
            let to = to.iter().map(|to| with(&link.from, to));
            from.chain(to).collect()
        })
    }

    fn partitions(&self, partition: &Partition) -> Vec<Partition> {
        let alone = self.guesses.iter().map(|server| {
            let alone = vec![GroupMember::Nodes(NodeSelector::node(server))];
            Partition::Groups(vec![alone, vec![GroupMember::Rest]])
        });
        let mut simpler: Vec<Partition> = alone.collect();
        match partition {
            Partition::Groups(groups) => {
                let lists = simpler_lists(groups, &|group| self.groups(group));
                simpler.extend(lists.into_iter().map(Partition::Groups));
            }
            Partition::OneWay { from, to } => {
                let with = |from: &[GroupMember], to: &[GroupMember]| Partition::OneWay {
                    from: from.to_vec(),
                    to: to.to_vec(),
                };
                // A one-way partition is never turned into a two-way partition.
                simpler.clear();
                simpler.extend(self.groups(from).iter().map(|from| with(from, to)));
                simpler.extend(self.groups(to).iter().map(|to| with(from, to)));
            }
            Partition::Shape(PartitionShape::Isolate(on)) => {
                let isolated = self.nodes(on).into_iter();
                simpler.extend(isolated.map(|on| Partition::Shape(PartitionShape::Isolate(on))));
            }
            Partition::Shape(_) => {}
        }
        simpler
    }

    fn groups(&self, group: &[GroupMember]) -> Vec<Vec<GroupMember>> {
        simpler_lists(group, &|member| match member {
            GroupMember::Rest => Vec::new(),
            GroupMember::Nodes(on) => self.nodes(on).into_iter().map(GroupMember::Nodes).collect(),
        })
    }
}

/// Simpler lists: each item alone, each item removed, and each item simplified.
fn simpler_lists<T: Clone>(list: &[T], simpler: &dyn Fn(&T) -> Vec<T>) -> Vec<Vec<T>> {
    let mut lists = Vec::new();
    if list.len() > 1 {
        lists.extend(list.iter().map(|item| vec![item.clone()]));
    }
    if list.len() > 2 {
        lists.extend((0..list.len()).map(|gone| {
            let mut list = list.to_vec();
            list.remove(gone);
            list
        }));
    }
    for (index, item) in list.iter().enumerate() {
        lists.extend(simpler(item).into_iter().map(|item| {
            let mut list = list.to_vec();
            list[index] = item;
            list
        }));
    }
    lists
}

/// Simpler parameter sets: only the required parameters, each optional one removed, and fewer message kinds.
fn simpler_params(spec: &FaultSpec) -> Vec<Params> {
    let mut minimal = spec.params.clone();
    let mut simpler = Vec::new();
    for (key, value) in spec
        .non_default_params()
        .filter(|(key, _)| key.is_optional())
    {
        minimal.reset(key);
        let mut without = spec.params.clone();
        without.reset(key);
        simpler.push(without);
        let fewer: Vec<ParamValue> = match value {
            ParamValue::Kinds(all) => {
                let lists = simpler_lists(all, &|_| Vec::new());
                lists.into_iter().map(ParamValue::Kinds).collect()
            }
            ParamValue::Types(all) => {
                let lists = simpler_lists(all, &|_| Vec::new());
                lists.into_iter().map(ParamValue::Types).collect()
            }
            _ => Vec::new(),
        };
        simpler.extend(fewer.into_iter().map(|value| {
            let mut params = spec.params.clone();
            params.set(key.name, value);
            params
        }));
    }
    if simpler.len() > 1 {
        simpler.insert(0, minimal);
    }
    simpler
}
