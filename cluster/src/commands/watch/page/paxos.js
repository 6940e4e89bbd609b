// The chat's algorithm in plain words: what a step means, how far each server is, and a tour of the majority.

const MEANINGS = {
  prevote: "Pre-vote: before it starts an election, a server checks that a majority would support it.",
  prevotereply: "A server grants a pre-vote only if it has not heard from a leader recently.",
  prepare: "Phase 1a: a candidate asks the acceptors to promise its ballot, which is higher than any that it has seen.",
  promise: "Phase 1b: the acceptor will reject lower ballots, and reports its accepted values. The new leader must propose them again.",
  accept: "Phase 2a: the leader asks an acceptor to accept this value for this log slot.",
  accepted: "Phase 2b: the value is durable on this acceptor. It is chosen once a majority has accepted it.",
  reject: "The acceptor has promised a higher ballot, so the sender steps down.",
  commit: "The leader announces which slots are chosen.",
  catchup: "A lagging replica requests chosen slots.",
  learn: "Chosen slots for a lagging replica.",
  forward: "Only the leader proposes, so a follower forwards its clients' messages.",
  heartbeat: "The leader's heartbeat, which keeps followers from starting an election.",
  heartbeatreply: "Heartbeat replies confirm that a majority still follows the leader.",
  handover: "Leadership transfer: the leader is shutting down, and asks this server to take over.",
  say: "A client submits a message, and retries until it is acknowledged.",
  ack: "The message is chosen, so the server acknowledges it.",
  deliver: "Chosen messages are delivered to every client in log order.",
  route: "A client asks the load balancer for a server.",
  goto: "The load balancer assigns a server.",
  join: "A client opens a session on a server.",
};

const EVENT_MEANINGS = [
  [/^s\d+ promises/, "The promise is synced to disk before the reply is sent, so it survives a crash."],
  [/^s\d+ accepts/, "One acceptance decides nothing. The value is chosen once a majority has accepted it in the same ballot."],
  [/^s\d+ knows that/, "A majority has accepted the value. Any later leader's majority includes a server that has it."],
  [/^s\d+ is the leader, /, "A majority has promised its ballot, so no earlier leader can get a new value chosen."],
  [/^s\d+ recovered/, "After a crash, a server recovers its state from its write-ahead log."],
];

// What leaders proposed, by ballot and slot, as far as steps were loaded.
const proposals = new Map();

function noteProposals(steps) {
  for (const { words } of steps.flatMap((step) => step.sent)) {
    const [, where, value] = words?.match(/^Accept (\S+ slot \d+): (.*)/) ?? [];
    if (where) proposals.set(where, value);
  }
}

function showStep(step) {
  byId("step").hidden = about.chapters.length === 0;
  byId("quiet").parentElement.hidden = !isChat();
  const message = step?.sent.find((sent) => sent.words), note = step?.notes[0], asked = step?.operations[0], other = step?.sent[0];
  const happens = message ? `${message.from} → ${message.to}: ${message.words}${message.lost ? " (dropped)" : ""}`
    : note ? note.text
    : asked ? `${asked.client}: ${asked.words}${asked.answer ? ` → ${asked.answer[1]}` : ""}`
    : other ? `${other.from} → ${other.to}: ${other.kind} × ${whole(other.count)}` : "";
  const meaning = message ? MEANINGS[message.kind] : EVENT_MEANINGS.find(([pattern]) => pattern.test(note?.text))?.[1];
  fill(byId("happens"), happens);
  const how = "“Step ▶” or the → key advances by one event.";
  const why = "A message is chosen once a majority has accepted it. Any two majorities intersect, so there is only one log.";
  fill(byId("meaning"), ...(step ? [] : [how, " "]), isChat() ? (step ? meaning : why) ?? "" : "");
}

// What changed since the step before is marked.
function showReplicas(frame, before) {
  byId("replicas").hidden = !isChat() || about.chapters.length === 0;
  const cells = (node) => {
    const [slot, ballot] = node.accepted.at(-1) ?? [];
    const accepted = slot ? `slot ${slot} in ${ballot} ${proposals.get(`${ballot} slot ${slot}`) ?? ""}` : "–";
    return [node.name, node.promised ?? "–", accepted, node.chosen ? `up to ${node.chosen}` : "–"];
  };
  table(byId("replicas"), ["", "promised", "last accepted", "chosen"], serversOf(frame).map((node) => {
    const earlier = cells(before?.nodes.find((one) => one.name === node.name) ?? node);
    return cells(node).map((text, place) => text === earlier[place] ? text : element("mark", {}, text));
  }));
}

const leaderOf = (frame) => serversOf(frame).find((node) => node.leads && frame.majority.together.includes(node.name))?.name;
const followersOf = (frame) => frame.majority.together.filter((name) => name !== leaderOf(frame));

// Each stop says what is to be seen, and offers what leads to the next: `act` is none while that is not possible.
const TOUR = [
  ({ all, needed }) => ({
    text: `${all} servers replicate this chat's log. A message is committed once a majority of them, `
      + `${needed} of ${all}, has it on disk. Four clicks show why.`,
    offer: "Start sending", act: () => order({ client: true }),
  }),
  ({ frame, needed }) => ({
    text: `The leader ★ replicates each message, and acknowledges it ✓ as soon as ${needed} servers have accepted it, `
      + "so it tolerates the failure of the others. What if the leader itself fails?",
    offer: "Isolate the leader", act: leaderOf(frame) && (() => perform(itemCalled("Isolate"), [leaderOf(frame)])),
  }),
  ({ frame, needed }) => ({
    text: "The old leader is isolated: it cannot commit, and falls behind. The other servers are a majority and elect a "
      + "new leader. At most one side of a partition has a majority, so there is no split brain.",
    offer: "Break the majority",
    act: leaderOf(frame) && (() => perform(itemCalled("Kill"), [followersOf(frame).slice(needed - 2).join(",")])),
  }),
  () => ({
    text: "Now no side has a majority, and the next message blocks. A server cannot tell whether its peers have crashed or "
      + "are committing behind a partition, so it gives up availability to stay consistent.",
    offer: "Heal", act: () => perform(itemCalled("Heal"), []),
  }),
  () => ({
    text: "The blocked message is committed, the replicas catch up, and nothing is lost. Any two majorities intersect, so a "
      + "new leader always learns of every committed message.",
    offer: "Stop sending", act: () => order({ client: false }),
  }),
];
const TOUR_END = () => ({
  text: "That is the end of the tour. Click a server to inject a fault of your own, or drag from one server to another.",
  offer: "Start again", act: () => order({ client: true }),
});
const TOUR_DETOUR = () => ({
  text: "The tour goes on once the cluster is healthy.", offer: "Heal", act: () => perform(itemCalled("Heal"), []),
});
// The time in which the frames catch up with a step, and in which a second click does nothing.
const TOUR_PAUSE_MS = 700;
let tourAct = null, isTourBusy = false;

// The stop follows from the frames alone, so it is right after a reload and after faults from elsewhere.
function currentStop(frame) {
  const start = frames.findLastIndex((one, place) => one.has_client && !frames[place - 1]?.has_client);
  const wasBlocked = frames.slice(Math.max(start, 0)).some((one) => one.has_client && !mayHaveMajority(one));
  if (frame.faults.length === 0 && hasMajority(frame)) return wasBlocked ? frame.has_client ? TOUR[4] : TOUR_END : TOUR[frame.has_client ? 1 : 0];
  if (!frame.has_client) return TOUR_DETOUR;
  if (!mayHaveMajority(frame)) return TOUR[3];
  if (wasBlocked || frame.faults.length > 1) return TOUR_DETOUR;
  return serversOf(frame).some((node) => stateOf(frame, node) === "isolated") ? TOUR[2] : TOUR_DETOUR;
}

function showGuide(frame) {
  const all = serversOf(frame).length, guide = byId("guide");
  // No heal gives a server its vote back.
  guide.hidden = !isChat() || about.menu.length === 0 || all < 3 || serversOf(frame).some((node) => node.is_barred);
  if (guide.hidden) return;
  byId("tour").setAttribute("aria-disabled", true);
  if (isTourBusy) return;
  const stop = currentStop(frame), { text, offer, act } = stop({ frame, all, needed: frame.majority.needed });
  const number = TOUR.includes(stop) ? `${TOUR.indexOf(stop) + 1} of ${TOUR.length}` : "";
  tourAct = act;
  fill(guide.querySelector("p"), text);
  fill(byId("tour"), offer);
  byId("tour").setAttribute("aria-disabled", !act);
  fill(byId("tour").nextElementSibling, `${number}${act ? "" : " · waiting for a leader"}`);
}

function listenToGuide() {
  byId("tour").addEventListener("click", async () => {
    if (!tourAct || isTourBusy) return;
    isTourBusy = true;
    show();
    await tourAct();
    setTimeout(() => { isTourBusy = false; }, TOUR_PAUSE_MS);
  });
}
