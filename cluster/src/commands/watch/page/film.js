// The frames that the page was sent, and the timeline that the charts of a report draw, made of them.

const MOST_FRAMES = 7000, FORGOTTEN = 1000;

let about = { title: "", menu: [], notices: [], violations: [], damage: [], chapters: [], roles: {} };
const frames = [], times = [];
const timeline = { end_us: 0, phases: [], lanes: [], bands: [], no_majority: [], majority_uncertain: [], marks: [], get has_majority() { return about.has_majority; } };
let hasRefusals = false, hasLosses = false;
const servers = [], chosen = [];
const data = { get violations() { return about.violations; } };

const isChat = () => about.system === null;
const serversOf = (frame) => frame.nodes.filter((node) => node.kind === "server");
const hasMajority = (frame) => frame.majority.together.length >= frame.majority.needed;
const mayHaveMajority = (frame) => frame.majority.possible.length >= frame.majority.needed;
const isPartlyUp = (node) => node.state === "partly up";
const hasPending = (frame) => frame.nodes.some((node) => node.waiting > 0 && node.state === "up");
const isWaiting = (frame) => frame.not_ok > 0 || hasPending(frame);
const hadLeader = () => timeline.lanes.some((lane) => lane.leads.length > 0);
const withRole = (name) => servers.includes(name) && about.roles[name] ? `${name} (${about.roles[name]})` : name;
const hasMet = (node, slot) => node.chosen >= slot || node.accepted.some(([one]) => one >= slot);
const placeAt = (at) => Math.max(lowerBound(times, at + 1) - 1, 0);

function forgetFrames() {
  for (const list of [frames, times, servers, chosen, timeline.lanes, timeline.bands, timeline.no_majority, timeline.majority_uncertain]) list.length = 0;
}

function addFrame(frame) {
  if (frames.length === MOST_FRAMES) {
    const kept = frames.slice(FORGOTTEN);
    forgetFrames();
    kept.forEach(addFrame);
  }
  // A run that has not begun has no nodes.
  if (frame.nodes.length === 0) return;
  const from = times.at(-1) ?? frame.at_us, to = frame.at_us;
  frames.push(frame);
  times.push(to);
  hasRefusals ||= frame.refused > 0;
  hasLosses ||= frame.lost > 0;
  if (!hasMajority(frame)) stretch(mayHaveMajority(frame) ? timeline.majority_uncertain : timeline.no_majority, from, to);
  for (const [fault, planned] of frame.faults) {
    const band = timeline.bands.findLast((band) => band.fault === fault && band.to_us === from);
    if (band) band.to_us = to; else timeline.bands.push({ fault, planned, from_us: from, to_us: to });
  }
  for (const node of serversOf(frame)) addToLane(node, from, to);
}

// Makes the last span longer if it ends where this one begins.
function stretch(spans, from, to) {
  if (spans.at(-1)?.[1] === from) spans.at(-1)[1] = to; else spans.push([from, to]);
}

function addToLane(node, from, to) {
  if (!servers.includes(node.name)) {
    servers.push(node.name);
    chosen.push({ at: [], upto: [] });
    timeline.lanes.push({
      node: node.name, get role() { return about.roles[node.name]; },
      kind: "server", up: [], paused: [], starting: [], stopped: {}, deaths: [], leads: [], joined: [],
    });
  }
  const place = servers.indexOf(node.name), lane = timeline.lanes[place], steps = chosen[place];
  if (node.state !== "down") stretch(lane.up, from, to);
  if (node.state === "paused" || node.state === "starting") stretch(lane[node.state], from, to);
  if (isPartlyUp(node)) for (const cause of Object.entries(node.stopped)) stretch(lane.stopped[cause.join(" ")] ??= [], from, to);
  if (node.leads && lane.leads.at(-1)?.to_us === from) lane.leads.at(-1).to_us = to;
  else if (node.leads) lane.leads.push({ from_us: from, to_us: to, superseded_us: null, ballot: node.promised });
  if (node.chosen !== null && node.chosen !== steps.upto.at(-1)) {
    // What is first known of it is no step up from nothing.
    steps.at.push(steps.at.length > 0 ? to : 0);
    steps.upto.push(node.chosen);
  }
}

// The last entries of a list of the frames, `notes` or `operations`, up to a time.
function lastOf(list, at, most) {
  const found = [];
  for (let place = Math.min(placeAt(at) + 1, frames.length - 1); place >= 0 && found.length < most; place--) {
    found.push(...frames[place][list].filter((entry) => entry.at_us <= at).reverse());
  }
  return found.reverse().sort((one, other) => one.at_us - other.at_us);
}

// How much went over each link in a second, by the frames of the second up to a time.
function ratesAt(at) {
  const last = placeAt(at), first = Math.min(placeAt(times[last] - 1e6), last - 1), links = new Map();
  if (first < 0) return links;
  const seconds = Math.max(times[last] - times[first], 1) / 1e6;
  for (const { from, to, count, lost } of frames.slice(first + 1, last + 1).flatMap((frame) => frame.sent)) {
    const link = links.get(`${from}\n${to}`) ?? { from, to, count: 0, lost: 0 };
    link.count += count / seconds;
    link.lost += lost / seconds;
    links.set(`${from}\n${to}`, link);
  }
  return links;
}

// When a violation shows, and when what led there began.
function momentsOf({ at_us, from_us, until_us, slot, servers: concerned }) {
  const first = (is) => frames.findIndex((frame) => is(serversOf(frame)));
  const proposed = slot ? first((all) => all.some((node) => hasMet(node, slot))) : -1;
  const known = slot ? first((all) => all.every((node) => node.chosen >= slot || !concerned.includes(node.name))) : -1;
  const at = Math.min(at_us ?? times[known] ?? Infinity, times.at(-1));
  const begun = from_us ?? times[proposed - 1] ?? at - 3e5;
  return { at, from: Math.max(Math.min(begun, at) - 1, 0), until: Math.min(Math.max(until_us ?? at, at), times.at(-1)) };
}
