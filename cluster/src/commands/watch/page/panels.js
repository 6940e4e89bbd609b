// Everything that is not drawn. All text of nodes and of people becomes text nodes, never markup.

const LISTED = 60;

function showAbout() {
  document.title = `${about.title} · paxosctl watch`;
  byId("title").textContent = about.title;
  const source = about.menu.length > 0 ? "live cluster"
    : about.is_live ? "run in progress (--keep allows manual faults afterwards)"
    : about.chapters.length > 0 ? "playback" : "ended";
  byId("mode").textContent = about.system === about.title ? source : `${about.system ?? "built-in Paxos chat"} · ${source}`;
  byId("verdict").hidden = !about.verdict;
  const [word, counts] = about.verdict ?? [];
  byId("verdict").textContent = word;
  byId("verdict").className = `verdict ${{ pass: about.damage.length > 0 ? "bad" : "good", violated: "bad" }[counts] ?? "doubt"}`;
  fill(byId("notices"), ...about.notices.map((notice) => element("p", {}, notice)));
  byId("asked").firstElementChild.textContent = isChat() ? "Chat" : "Client operations";
  byId("tools").hidden = about.menu.length === 0;
  byId("client").hidden = !about.offers_client;
  byId("say").hidden = about.menu.length === 0 || !isChat();
  byId("speed").hidden = about.chapters.length === 0;
  const sample = (kind, words) => element("span", {}, element("i", { class: kind }), words);
  const star = about.has_leader_per_key ? " of the queried key" : Object.keys(about.roles).length > 0 ? " of its role or shard" : "";
  fill(byId("legend"), element("span", { id: "star" }, `★ leader${star}`),
    ...(about.has_majority ? [sample("island", "majority")] : []),
    ...(isChat()
      ? [sample("chosen", "chosen slot"), sample("accepted", "accepted slot"), sample("beat", "heartbeat")]
      : [sample("beat", "packets")]));
}

// Why servers are no voters: `s1, s2: down`.
function absences(frame) {
  const reasonOf = (node) => node.state !== "up" ? node.state : node.is_barred ? "non-voting" : "";
  return [...Map.groupBy(serversOf(frame).filter(reasonOf), reasonOf)]
    .map(([reason, nodes]) => ({ count: nodes.length, text: ` ${nodes.map((node) => node.name).join(", ")}: ${reason}.` }));
}

// What keeps clients from a majority that has a leader, if anything does. They find their server through the balancer.
function clientProblem(frame) {
  const balancer = frame.nodes.find((node) => node.kind === "balancer");
  if (!balancer) return null;
  const isCut = (name) => [linkOf(frame, name, balancer.name), linkOf(frame, balancer.name, name)].some((link) => link?.loss >= 1);
  const state = balancer.state !== "up" ? balancer.state : frame.majority.possible.every(isCut) ? "cut off from the majority" : null;
  return state && `The balancer is ${state}, so new clients cannot connect.`;
}

// How long an operation's outcome counts as evidence. The chat's own client sends every three seconds.
const RECENT_US = 4e6;

// What clients experience at the cursor, as a tone, a headline and a sentence. Outcomes from before the faults last changed prove nothing.
function clientExperience() {
  const last = placeAt(cursor.at), now = times[last], faultsOf = (frame) => frame.faults.map(([id]) => id).join();
  const failuresIn = (some) => some.reduce((sum, frame) => sum + frame.not_ok, 0);
  let first = last + 1;
  for (let place = last; place >= 0 && frames[place].ok === 0 && times[place] > (times[first] ?? now) - RECENT_US; place--) {
    if (isWaiting(frames[place])) first = place;
  }
  if (now - times[first] >= OUTAGE_US) {
    const since = `No ${isChat() ? "message has been acknowledged" : "client operation has succeeded"} since ${(times[first] / 1e6).toFixed(1)} s.`;
    // A client that stops leaves one operation unknown.
    if (failuresIn(frames.slice(first, last + 1)) > 1) return ["bad", "✕ Unavailable", since];
    if (hasPending(frames[last])) return ["doubt", "… Clients are waiting", since];
  }
  const recent = frames.slice(placeAt(now - RECENT_US), last + 1);
  const changed = recent.findLastIndex((frame) => faultsOf(frame) !== faultsOf(frames[last]));
  const evidence = recent.slice(changed < 0 ? 0 : changed + 2);
  if (!evidence.some((frame) => frame.ok > 0)) return ["idle", "? Availability unknown", "No recent operation shows whether clients are served."];
  if (failuresIn(evidence) > 1) return ["doubt", "! Partly available", "Some recent client operations failed."];
  return ["good", "✓ Available", isChat() ? "The chat is available." : "Client operations succeed."];
}

// Which servers can vote together, by their states and links.
function describeMajority(frame) {
  const { needed, together, possible } = frame.majority, all = serversOf(frame).length;
  const absent = absences(frame), voters = absent.reduce((left, { count }) => left - count, all);
  const hasPartlyUp = serversOf(frame).some(isPartlyUp);
  const doubt = hasPartlyUp ? "partly up servers, and paxosctl cannot tell which process votes" : "links that block some of their traffic";
  const who = together.length === all ? `All ${all} servers are connected`
    : !hasMajority(frame) && mayHaveMajority(frame) ? `A majority depends on ${doubt}`
    : !hasMajority(frame) && (hasPartlyUp || possible.length > together.length) ? `At most ${possible.length} of ${all} servers can vote together`
    : together.length > 1 ? `${together.length} of ${all} servers are connected${voters < all ? " and vote" : ""} (${together.join(", ")})`
    : voters > 1 ? `No two ${voters < all ? "voting " : ""}servers are connected`
    : voters === 1 ? `Only ${together[0]} can vote` : "No server can vote";
  return `${who}; a majority is ${needed}.${absent.map(({ text }) => text).join("")}`;
}

// The headline claims availability only if clients see it. A missing majority comes first, since it explains what they see.
function showBanner(frame) {
  let [tone, headline, sentence] = clientExperience();
  if (serversOf(frame).length > 1 && about.has_majority) {
    const leaders = serversOf(frame).filter((node) => node.leads).map((node) => node.name);
    const outside = !isChat() && leaders.find((name) => !(mayHaveMajority(frame) && frame.majority.possible.includes(name)));
    const lacksLeader = mayHaveMajority(frame) && hadLeader() && !leaders.some((name) => frame.majority.possible.includes(name));
    const cause = !mayHaveMajority(frame) && isChat() ? "New messages are blocked."
      : outside ? `${outside} is the reported leader, but has no majority.`
      : clientProblem(frame) ?? (lacksLeader && (isChat() ? "Electing a leader." : "No leader is known."));
    if (!mayHaveMajority(frame)) [tone, headline] = ["bad", "✕ No majority"];
    else if (tone === "idle") [tone, headline] = hasMajority(frame) ? [cause ? "doubt" : "idle", "Majority"] : ["doubt", "? Uncertain"];
    else if (tone === "good" && cause) [tone, headline] = ["doubt", "! Partly available"];
    sentence = `${describeMajority(frame)} ${cause && isChat() ? cause : `${cause || ""} ${sentence}`.trim()}`;
  }
  const holder = byId("majority");
  holder.dataset.tone = tone;
  fill(holder.firstElementChild, headline);
  fill(holder.lastElementChild, sentence);
  byId("star")?.toggleAttribute("hidden", !hadLeader());
}

// A list that stays at its end unless somebody scrolled back.
function feed(id, rows, nothing) {
  const list = byId(id).querySelector("ol");
  list.onscroll ??= () => { list.isBack = list.scrollTop + list.clientHeight < list.scrollHeight - 30; };
  fill(list, ...(rows.length > 0 ? rows : [element("li", { class: "faint" }, nothing)]));
  if (!list.isBack) list.scrollTop = list.scrollHeight;
}

function showFeeds(at) {
  // An answer takes the place of its question.
  const asked = new Map(lastOf("operations", at, LISTED).map((operation) => [operation.id, operation]));
  feed("asked", [...asked.values()].map(({ client, words, answer, is_refusal, damage }) => {
    let [outcome, said] = answer ?? ["open", "pending"];
    if (is_refusal) [outcome, said] = ["refused", said.replace(/^fail/, "refused")];
    if (damage) [outcome, said] = ["damaged", `${{ l: "lost", s: "stale", d: "duplicated", x: "violation" }[damage]} (${said})`];
    return element("li", { class: outcome }, element("b", {}, client), element("span", {}, words),
      element("small", {}, `${{ ok: "✓", fail: "✕", damaged: "✕", refused: "–", unknown: "?", open: "…" }[outcome]} ${said}`));
  }), about.offers_client && !isChat() ? "No traffic. Click “Start a client”." : "Nothing yet.");
  feed("events", lastOf("notes", at, LISTED).map(({ at_us, kind, text }) => element("li", { class: kind },
    element("time", {}, `${(at_us / 1e6).toFixed(1)} s`), element("span", {}, kind === "command" ? `$ ${text}` : text))),
  "Nothing yet.");
}

function table(holder, header, rows) {
  const row = (cells, name) => element("tr", {}, ...cells.map((cell) => element(name, {}, cell)));
  fill(holder.querySelector("table"), element("thead", {}, row(header, "th")),
    element("tbody", {}, ...rows.map((cells) => row(cells, "td"))));
}

function showCounts(frame, rates) {
  const names = frame.nodes.map((node) => node.name);
  const rows = names.flatMap((from) => names.flatMap((to) => {
    const rate = rates.get(`${from}\n${to}`), link = linkOf(frame, from, to);
    if (from === to || !(rate || link || (servers.includes(from) && servers.includes(to)))) return [];
    const lost = rate?.lost ? rateText(rate.lost) : link?.loss >= 1 ? "all" : "";
    return [[`${withRole(from)} → ${withRole(to)}`, link?.words.join(", ") ?? "healthy", rate ? rateText(rate.count) : "–", lost]];
  }));
  table(byId("counts"), ["link", "state", isChat() ? "messages sent" : "sent", "dropped"], rows);
}

function showViolations() {
  const moments = about.violations.map(momentsOf);
  timeline.marks = moments.map(({ at }, violation) => ({ violation, at_us: at }));
  byId("violations").hidden = moments.length === 0;
  const button = (words, act) => {
    const made = element("button", { type: "button" }, words);
    made.addEventListener("click", act);
    return made;
  };
  const example = (place) => {
    const { message, operations } = about.violations[place], { from, until } = moments[place];
    const fault = timeline.bands.find((band) => band.to_us > from && band.from_us < until);
    return element("div", { class: "violation" },
      element("p", {}, element("span", { class: "number" }, String(place + 1)), ...unbrokenLinks(message[0])),
      element("div", { class: "line" }, button(`Start: ${moment(from)}`, () => goToViolation(place)),
        ...(fault ? [button(`Fault ${fault.fault}`, () => goTo(Math.max(times[placeAt(fault.from_us) + 1] ?? from, from)))] : []),
        button(`Observed: ${moment(until)}`, () => goTo(until))),
      ...message.slice(1).map((line) => element("p", { class: "detail" }, ...unbrokenLinks(line))),
      ...operations.map((one) =>
        element("p", { class: "detail" }, `${moment(one.called_us)} ${one.client}: ${one.what}${one.stuck ? " ← violation" : ""}`)));
  };
  byId("violations").lastElementChild.replaceChildren(...about.damage.flatMap(({ check, lines: [headline, ...details] }) => [
    element("p", { class: "bad" }, headline), ...details.map((line) => element("p", {}, ...unbrokenLinks(line))),
    ...[...about.violations.keys()].filter((place) => about.violations[place].property === check).map(example),
  ]));
}

// Of flags that would cover each other, the first is shown.
function showFlags() {
  const width = byId("flags").clientWidth, flags = [];
  for (const { violation, at_us } of timeline.marks) {
    const x = width * (at_us - times[0]) / Math.max(times.at(-1) - times[0], 1);
    if (flags.every((flag) => Math.abs(flag.x - x) > 26)) flags.push({ x, violation });
  }
  byId("flags").replaceChildren(...flags.map(({ x, violation }) => {
    const flag = element("span", { class: "number" }, String(violation + 1));
    flag.style.left = `${x}px`;
    return flag;
  }));
}
