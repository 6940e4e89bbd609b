// The picture: nodes as buttons, the links between them, and messages as dots that move.

const MOST_CLIENTS = 7, CELLS = 6;
const places = new Map(), actors = new Map(), lastDots = new Map();
let lastBroken = "";
const calm = matchMedia("(prefers-reduced-motion: reduce)");

function shape(name, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

// Replaces what an element holds only if that differs, so that focus, selection and scrolling stay.
function fill(holder, ...children) {
  const made = holder.cloneNode();
  made.append(...children);
  if (made.isEqualNode(holder)) return false;
  holder.replaceChildren(...made.childNodes);
  return true;
}

const colourOf = (name) => servers.includes(name) ? `var(--s${servers.indexOf(name) % 9 + 1})` : "var(--faint)";
const linkOf = (frame, from, to) => frame.links.find((link) => link.from === from && link.to === to);
const between = (from, to, share) => ({ x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share });
const turnOf = (from, to) => Math.atan2(to.y - from.y, to.x - from.x) * 180 / Math.PI;
const stroke = (kind, from, to) => shape("line", { class: kind, x1: from.x, y1: from.y, x2: to.x, y2: to.y });

// Servers stand in a ring, all others in a row below it.
function layOut(frame) {
  const stage = byId("stage"), ring = serversOf(frame);
  const row = frame.nodes.filter((node) => node.kind !== "server").slice(0, MOST_CLIENTS + 1);
  stage.dataset.size = ring.length > 5 ? "many" : ring.length > 3 ? "some" : "few";
  const em = parseFloat(getComputedStyle(stage).fontSize), width = stage.clientWidth, height = stage.clientHeight;
  const angles = ring.map((_, place) => 2 * Math.PI * (place + (ring.length === 2 ? 0.5 : 0)) / ring.length);
  const lowest = Math.max(...angles.map((angle) => 1 - Math.cos(angle))), widest = Math.max(...angles.map(Math.sin), 0.1);
  const top = 4.2 * em, tall = height - top - 8.2 * em, reach = Math.min(width / 2 - 4.6 * em, tall * 0.85);
  stage.style.setProperty("--room", `${width / Math.max(row.length, 1) - 3}px`);
  places.clear();
  ring.forEach((node, place) => places.set(node.name, {
    x: width / 2 + Math.sin(angles[place]) / widest * reach,
    y: top + (ring.length < 3 ? 0.5 : (1 - Math.cos(angles[place])) / lowest) * tall,
  }));
  row.forEach((node, place) => places.set(node.name, { x: width * (place + 0.5) / row.length, y: height - 1.7 * em }));
  return em;
}

function drawStage(frame, rates, message) {
  // Dots are slower than messages: those that set out before a fault would seem to pass it.
  const broken = JSON.stringify([frame.links, serversOf(frame).map((node) => node.state)]);
  if (broken !== lastBroken) byId("dots").replaceChildren();
  lastBroken = broken;
  const em = layOut(frame), shown = frame.nodes.filter((node) => places.has(node.name));
  for (const [name, actor] of actors) if (!places.has(name)) { actor.remove(); actors.delete(name); }
  for (const node of shown) drawActor(frame, node);
  const pairs = shown.flatMap((from) => shown.filter((to) => to !== from).map((to) => [from, to]));
  const wires = pairs.flatMap(([from, to]) => wire(frame, from, to, rates.get(`${from.name}\n${to.name}`), em));
  fill(byId("wires"), ...hull(frame, em), ...wires, ...(message ? arrow(message, em) : []));
}

function stateOf(frame, node) {
  if (node.state !== "up") return node.state;
  if (node.kind === "client") return node.waiting > 0 ? `${whole(node.waiting)} pending` : node.at ? `on ${node.at}` : "";
  if (node.kind === "balancer") return "";
  if (node.is_barred) return "non-voting";
  const others = serversOf(frame).filter((other) => other !== node);
  const isCut = (other) => [linkOf(frame, node.name, other.name), linkOf(frame, other.name, node.name)].some((link) => link?.loss >= 1);
  if (others.length > 0 && others.every(isCut)) return "isolated";
  return node.leads ? "leader" : "up";
}

function drawActor(frame, node) {
  if (!actors.has(node.name)) {
    const made = element("button", { type: "button", "data-node": node.name, "data-kind": node.kind });
    actors.set(node.name, byId("actors").appendChild(made));
  }
  const actor = actors.get(node.name), { x, y } = places.get(node.name), state = stateOf(frame, node);
  actor.dataset.state = state;
  actor.disabled = node.kind === "client" || about.menu.length === 0;
  actor.classList.toggle("leads", node.leads);
  actor.classList.toggle("ails", node.state !== "up" || node.is_barred || state === "isolated");
  actor.style.setProperty("--own", colourOf(node.name));
  actor.style.left = `${x}px`;
  actor.style.top = `${y}px`;
  fill(actor, element("b", {}, node.leads ? `★ ${node.name}` : node.name),
    ...(node.kind === "server" && about.roles[node.name] ? [element("small", { class: "role" }, about.roles[node.name])] : []),
    element("span", { class: "state" }, state),
    ...(node.clock ? [element("small", { class: "doubt" }, `clock ${node.clock}`)] : []),
    ...(node.chosen === null ? [] : progressOf(frame, node)));
}

// The last slots of the chat's log: full where the server knows them as chosen, hollow where it only accepted them.
function progressOf(frame, node) {
  const all = serversOf(frame), behind = Math.max(...all.map((one) => one.chosen)) - node.chosen;
  const lag = element("small", {}, behind > 0 ? `${whole(behind)} behind` : `${isChat() ? "slot" : "position"} ${whole(node.chosen)}`);
  if (!isChat()) return [lag];
  const last = Math.max(CELLS, ...all.flatMap((one) => [one.chosen, ...one.accepted.map(([slot]) => slot)]));
  const cells = Array.from({ length: CELLS }, (_, place) => last - CELLS + 1 + place).map((slot) =>
    element("i", { class: slot <= node.chosen ? "chosen" : node.accepted.some(([one]) => one === slot) ? "accepted" : "" }));
  return [element("span", { class: "cells" }, ...cells), lag];
}

// An island under the servers that are a majority.
function hull(frame, em) {
  if (!about.has_majority || !hasMajority(frame) || serversOf(frame).length < 2) return [];
  const points = frame.majority.together.map((name) => `${places.get(name).x},${places.get(name).y}`).join(" ");
  return [shape("polygon", { class: "hull", points, "stroke-width": 8.2 * em })];
}

// Each direction has its own lane, on the right.
function lane(from, to, aside) {
  const [start, end] = [places.get(from), places.get(to)], length = Math.hypot(end.x - start.x, end.y - start.y) || 1;
  const x = (start.y - end.y) / length * aside, y = (end.x - start.x) / length * aside;
  return [start, end].map((point) => ({ x: point.x + x, y: point.y + y }));
}

function wire(frame, from, to, rate, em) {
  const link = linkOf(frame, from.name, to.name), isInner = from.kind === "server" && to.kind === "server";
  const isUsed = isInner || from.at === to.name || (link && from.kind !== to.kind);
  if (!isUsed) return [];
  const [start, end] = lane(from.name, to.name, isInner || link ? 0.45 * em : 0);
  const isIdle = [from, to].some((node) => node.state === "down");
  const kind = link?.loss >= 1 ? "cut" : link ? "troubled" : isIdle ? "idle" : isInner ? "" : "outer";
  const parts = [stroke(kind, start, end)];
  const turn = turnOf(start, end);
  const isCrowded = serversOf(frame).length > 3;
  const isCutTwice = kind === "cut" && linkOf(frame, to.name, from.name)?.loss >= 1;
  const words = isCutTwice ? "" : link ? link.words.join(", ") : kind === "" && !isCrowded && rate ? rateText(rate.count) : "";
  if (isCutTwice) parts.push(shape("text", { class: "cut cross", ...between(...lane(from.name, to.name, 0), 0.5) }, "✕"));
  if (words) {
    // Text stands upright, with an arrow for the direction.
    const at = between(...lane(from.name, to.name, 1.35 * em), 0.5), isBack = Math.abs(turn) > 90;
    const transform = `rotate(${isBack ? turn + 180 : turn} ${at.x} ${at.y})`;
    parts.push(shape("text", { class: kind, ...at, transform }, isBack ? `← ${words}` : `${words} →`));
  }
  return [shape("g", { "data-from": from.name, "data-to": to.name }, ...parts)];
}

// The way of the one message of a step.
function arrow({ from, to, lost }, em) {
  if (!places.has(from) || !places.has(to)) return [];
  const [start, far] = lane(from, to, 0.45 * em), end = lost ? between(start, far, 0.5) : far;
  const head = between(start, far, lost ? 0.35 : 0.68);
  const transform = `translate(${head.x} ${head.y}) rotate(${turnOf(start, far)}) scale(${em / 14})`;
  return [stroke("way", start, end), shape("path", { class: "head", d: "M12 0L-8 9V-9Z", transform })];
}

// Within one frame, messages set out in the order in which one causes the next.
const TURNS = { __proto__: null, forward: 1, promise: 1, accept: 2, accepted: 3, commit: 4, response: 4, ack: 4, deliver: 4 };
const TURN_MS = 600;

// One dot stands for all messages of a kind that took a link at about that time.
function sendDots(frame) {
  if (calm.matches || document.hidden) return;
  const now = performance.now(), isFew = frame.sent.filter((sent) => !sent.is_quiet).length < 14;
  for (const sent of frame.sent) {
    const id = `${sent.from}\n${sent.to}\n${sent.kind}`, isOuter = !servers.includes(sent.from) || !servers.includes(sent.to);
    // The host of a server that is down still refuses connections.
    const isDown = frame.nodes.some((node) => node.name === sent.from && node.state === "down");
    if (now < lastDots.get(id) || (sent.is_quiet && isOuter) || isDown) continue;
    // Of all that is tried in vain over a cut, only a proposal is named.
    const isVain = linkOf(frame, sent.from, sent.to)?.loss >= 1 && sent.kind !== "accept";
    const isNamed = isFew && !isVain && !sent.is_quiet && sent.kind !== "packet";
    lastDots.set(id, now + (isNamed ? 4 : 1) * TURN_MS);
    const dot = sendDot(frame, sent, isNamed ? sent.kind : "", { delay: TURN_MS * (TURNS[sent.kind] ?? 0), duration: TURN_MS });
    dot?.animation.finished.then(() => dot.made.remove());
  }
}

function sendDot(frame, { from, to, count, lost, is_quiet }, words, { delay, duration }, share = 1) {
  if (!places.has(from) || !places.has(to) || byId("dots").childElementCount > 80) return null;
  const link = linkOf(frame, from, to), [middle, other] = lane(from, to, 6);
  // Most of the way within a node would not be seen.
  const start = between(middle, other, 0.1), far = between(middle, other, 0.9);
  const isLost = lost >= Math.max(count, 1) || (share === 1 && Math.random() < (link?.loss ?? 0));
  const end = between(start, far, isLost ? 0.5 : share);
  const made = element("span", { class: `dot ${words ? "named" : is_quiet ? "quiet" : ""} ${isLost ? "lost" : ""}` }, words);
  made.style.setProperty("--own", colourOf(from));
  byId("dots").append(made);
  const at = ({ x, y }) => ({ translate: `calc(${x}px - 50%) calc(${y}px - 50%)`, opacity: 1 });
  const slowed = duration && duration + Math.min((link?.delay_us ?? 0) / 150, 2000);
  return { made, animation: made.animate([at(start), at(end)], { delay, duration: slowed, fill: "forwards" }) };
}
