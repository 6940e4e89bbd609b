//! Definitions shared by membership changes.

use super::{FaultGenerator, FaultSpec, GeneratedFault, NodeSelector, Selector, SystemClass};

/// Systems whose membership paxosctl does not manage.
pub(super) const UNMANAGED_MEMBERSHIP: &[(SystemClass, &str)] = &[(
    SystemClass::Others,
    "define it as an operator action in the system description, and write do: {STEP: s2}",
)];

/// Generates a change of one existing server, if the fault budget allows.
pub(super) fn draw(draw: &mut FaultGenerator) -> Option<GeneratedFault> {
    let (server, _) = draw.pick_servers(draw.room.min(1))?;
    let spec = FaultSpec::new(draw.kind, Selector::Nodes(server));
    Some(GeneratedFault { spec, cost: 1 })
}

/// Generates the addition of the next server, up to two beyond the initial cluster size.
pub(super) fn generate_add(draw: &mut FaultGenerator) -> Option<GeneratedFault> {
    if draw.room == 0 || draw.added >= 2 || draw.next_server > 99 {
        return None;
    }
    let name = format!("s{}", draw.next_server);
    draw.next_server += 1;
    draw.added += 1;
    let spec = FaultSpec::new(draw.kind, Selector::Nodes(NodeSelector::Named(vec![name])));
    Some(GeneratedFault { spec, cost: 1 })
}
