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
  const star = about.has_leader_per_key ? " of the probed key" : about.has_roles ? ", where a probe names one" : "";
  fill(byId("legend"), element("span", {}, `★ leader${star}`),
    ...(about.has_roles ? [] : [sample("island", "majority")]),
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
  const state = balancer.state !== "up" ? balancer.state : frame.majority.together.every(isCut) ? "cut off from the majority" : null;
  return state && `The balancer is ${state}, so new clients cannot connect.`;
}

function showMajority(frame) {
  const { needed, together, possible } = frame.majority, all = serversOf(frame).length, holder = byId("majority");
  const absent = absences(frame), voters = absent.reduce((left, { count }) => left - count, all);
  const isUncertain = !hasMajority(frame) && mayHaveMajority(frame);
  const who = together.length === all ? `All ${all} servers are connected`
    : isUncertain ? "A majority depends on partly up servers, and paxosctl cannot tell which process votes"
    : !hasMajority(frame) && serversOf(frame).some(isPartlyUp) ? `At most ${possible.length} of ${all} servers can vote together`
    : together.length > 1 ? `${together.length} of ${all} servers are connected${voters < all ? " and vote" : ""} (${together.join(", ")})`
    : voters > 1 ? `No two ${voters < all ? "voting " : ""}servers are connected`
    : voters === 1 ? `Only ${together[0]} can vote` : "No server can vote";
  const leads = serversOf(frame).some((node) => node.leads && together.includes(node.name));
  const problem = isChat() && clientProblem(frame);
  const chat = !hasMajority(frame) ? "New messages are blocked." : problem || (leads ? "The chat is available." : "Electing a leader.");
  const outside = serversOf(frame).find((node) => node.leads && !(mayHaveMajority(frame) && possible.includes(node.name)));
  const other = outside ? `${outside.name} is the reported leader, but has no majority.` : "";
  holder.hidden = all < 2 || about.has_roles;
  holder.dataset.has = hasMajority(frame);
  holder.classList.toggle("troubled", isUncertain || (hasMajority(frame) && Boolean(problem)));
  fill(holder.firstElementChild, isUncertain ? "? Uncertain" : hasMajority(frame) ? "✓ Majority" : "✕ No majority");
  fill(holder.lastElementChild, `${who}; a majority is ${needed}.${absent.map(({ text }) => text).join("")} ${isChat() ? chat : other}`);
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
    return [[`${from} → ${to}`, link?.words.join(", ") ?? "healthy", rate ? rateText(rate.count) : "–", lost]];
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
