// The chat's algorithm in plain words: what a step means, how far each server is, and a tour of the majority.

const MEANINGS = {
  prevote: "Before it disturbs anybody, a server asks whether the others would follow it.",
  prevotereply: "A server agrees only if it hears no leader.",
  prepare: "Phase 1: a server wants to lead. It asks the others to promise its ballot, a number higher than any it knows.",
  promise: "The server will refuse every lower ballot, and tells what it has accepted. The new leader must propose that again.",
  accept: "Phase 2: the leader asks a server to store this value in this slot of the log.",
  accepted: "The value is on that server's disk. Once it is on the disks of a majority, it is chosen for ever.",
  reject: "The server has promised a higher ballot, so the sender leads no more.",
  commit: "The leader tells which slots a majority has accepted.",
  catchup: "A server that is behind asks for chosen slots.",
  learn: "Chosen slots, for a server that missed them.",
  forward: "Only the leader proposes, so a server passes on what its clients said.",
  heartbeat: "The leader says that it is alive.",
  heartbeatreply: "By these answers the leader knows that a majority still follows it.",
  handover: "The leader is about to stop, and asks this server to take over.",
  say: "A client asks its server to store a message, and repeats that until it is acknowledged.",
  ack: "The message is chosen. Only now is the client told that it is stored.",
  deliver: "Every client is shown the chosen messages, in the order of the log.",
  route: "A client asks the balancer for a server.",
  goto: "The balancer names a server.",
  join: "A client opens its session at a server.",
};

const EVENT_MEANINGS = [
  [/^s\d+ promises/, "The promise is written to disk before the answer leaves, so that a crash cannot undo it."],
  [/^s\d+ accepts/, "One server's word decides nothing. The value is chosen once a majority has accepted it in one ballot."],
  [/^s\d+ knows that/, "A majority has accepted it. Every later leader needs a majority, too, and so meets a server that has this value."],
  [/^s\d+ leads, /, "A majority has promised its ballot, so no earlier leader can get a majority to accept anything."],
  [/^s\d+ recovered/, "After a crash a server knows only what is on its disk."],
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
  const happens = message ? `${message.from} → ${message.to}: ${message.words}${message.lost ? " (lost)" : ""}`
    : note ? note.text
    : asked ? `${asked.client}: ${asked.words}${asked.answer ? ` → ${asked.answer[1]}` : ""}`
    : other ? `${other.from} → ${other.to}: ${other.kind} × ${whole(other.count)}` : "";
  const meaning = message ? MEANINGS[message.kind] : EVENT_MEANINGS.find(([pattern]) => pattern.test(note?.text))?.[1];
  fill(byId("happens"), happens);
  const how = "“Step ▶” or the key → shows one thing at a time.";
  const why = "A message is stored once a majority of the servers has it. Any two majorities share a server, so there is one history.";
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
    text: `${all} servers each keep a copy of this chat. A message counts as stored only when more than half of them, `
      + `${needed} of ${all}, have it on disk: a majority. See why in four clicks.`,
    offer: "Start talking", act: () => order({ client: true }),
  }),
  ({ frame, needed }) => ({
    text: `The leader ★ asks the others to accept each message, and says ✓ as soon as ${needed} servers have it. It `
      + `does not wait for all, so it can do without the rest. But what if the leader itself is lost?`,
    offer: "Cut the leader off", act: leaderOf(frame) && (() => perform(itemCalled("Cut off"), [leaderOf(frame)])),
  }),
  ({ frame, needed }) => ({
    text: "The old leader is alone: it cannot store anything, and falls behind. The others are a majority, elect a new "
      + "leader and go on. Only one side of a cut can hold more than half, so there are never two different chats.",
    offer: "Take the majority away",
    act: leaderOf(frame) && (() => perform(itemCalled("Kill"), [followersOf(frame).slice(needed - 2).join(",")])),
  }),
  () => ({
    text: "Now no side has a majority, and the next message waits. A server cannot tell whether the others are dead, or "
      + "cut off and chatting on without it. So it stops rather than risk a second version of the chat.",
    offer: "Heal", act: () => perform(itemCalled("Heal"), []),
  }),
  () => ({
    text: "The waiting message is stored, all catch up, and nothing is lost: any two majorities share a server, so a "
      + "new leader always hears of what was stored. That is what a majority is for: one history, even while some "
      + "servers fail.",
    offer: "Stop talking", act: () => order({ client: false }),
  }),
];
let stop = 0, tourAct = null;

function showGuide(frame) {
  const all = serversOf(frame).length, guide = byId("guide");
  guide.hidden = !isChat() || about.menu.length === 0 || all < 3;
  if (guide.hidden) return;
  const { text, offer, act } = TOUR[stop]({ frame, all, needed: frame.majority.needed });
  tourAct = act;
  fill(guide.querySelector("p"), text);
  fill(byId("tour"), offer);
  byId("tour").setAttribute("aria-disabled", !act);
  fill(byId("tour").nextElementSibling, `${stop + 1} of ${TOUR.length}${act ? "" : " · waits for a leader"}`);
}

function listenToGuide() {
  byId("tour").addEventListener("click", () => {
    if (!tourAct) return;
    tourAct();
    stop = (stop + 1) % TOUR.length;
    show();
  });
}
