// Breaking things: the menus of nodes and links, and the orders that they send.

const menu = byId("menu");

// What came of it; null if it was refused, which is shown.
async function order(what) {
  goLive();
  try {
    const answer = await fetch("order", { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(what) });
    if (answer.ok) return await answer.json();
    showResult({ command: "", said: await answer.text() });
  } catch {
    showResult({ command: "", said: "paxosctl watch is not responding" });
  }
  return null;
}

function showResult({ command, said, is_well }) {
  const result = byId("result");
  result.dataset.state = is_well === null ? "busy" : is_well ? "done" : "failed";
  result.firstElementChild.textContent = command && `$ ${command}`;
  result.lastElementChild.textContent = said.trim();
}

const filledIn = (text, [a, b]) => text.replace("{a}", a).replace("{b}", b);
const itemCalled = (label) => about.menu.find((item) => item.label === label);
const commandOf = (item, on) =>
  item.words.map((word) => filledIn(word, on)).map((word) => word.includes(" ") ? `'${word}'` : word).join(" ");

async function perform(item, on) {
  showResult({ command: `paxosctl ${commandOf(item, on)}`, said: "…", is_well: null });
  const done = await order({ do: { item: about.menu.indexOf(item), on } });
  if (done) showResult(done);
}

async function saveAsPlan() {
  const done = await order("plan");
  if (!done) return;
  const file = `${about.title}-by-hand.yaml`;
  showResult(done.is_well ? { ...done, said: `${done.said}saved as ${file}; \`paxosctl run ${file}\` replays these faults` } : done);
  const plan = new Blob([done.printed], { type: "application/yaml" });
  if (done.is_well) element("a", { href: URL.createObjectURL(plan), download: file }).click();
}

function entry(label, command, act) {
  const made = element("button", { type: "button" }, element("span", {}, label), element("code", {}, command));
  made.addEventListener("click", () => {
    menu.close();
    act();
  });
  return made;
}

// `more` are entries that do not act on `on`.
function openMenu(title, items, on, more = []) {
  const entries = (isMore) => items.filter((item) => item.is_more === isMore)
    .map((item) => entry(filledIn(item.label, on).replaceAll("`", ""), commandOf(item, on), () => perform(item, on)));
  const rare = entries(true);
  menu.replaceChildren(element("div", {}, element("h2", { id: "menu-title" }, title), ...entries(false), ...more,
    ...(rare.length > 0 ? [element("details", {}, element("summary", {}, "More"), ...rare)] : [])));
  menu.showModal();
  const box = actors.get(on.at(-1)).getBoundingClientRect();
  const place = () => {
    const left = box.right + 8 + menu.offsetWidth < innerWidth ? box.right + 8 : box.left - 8 - menu.offsetWidth;
    menu.style.left = `${Math.max(left, 8)}px`;
    menu.style.top = `${Math.max(Math.min(box.top, innerHeight - menu.offsetHeight - 8), 8)}px`;
  };
  menu.querySelector("details")?.addEventListener("toggle", place);
  place();
}

function openNodeMenu(name) {
  const { nodes } = frames.at(-1), node = nodes.find((one) => one.name === name);
  if (!node) return;
  const useless = { down: ["kill", "pause", "resume", "stop"], paused: ["pause"] }[node.state] ?? ["resume"];
  const items = about.menu.filter((item) => (item.for === "node" || item.for === node.kind) && !useless.includes(item.words[0]));
  const others = node.kind === "server" ? servers.filter((other) => other !== name && places.has(other)) : [];
  // Resuming a server does not resume a process that was paused on its own.
  const resume = itemCalled("Resume"), paused = Object.keys(node.stopped).filter((process) => node.stopped[process] === "paused");
  openMenu(withRole(name), items, [name], [...paused.map((process) => entry(`Resume ${process}`, commandOf(resume, [process]), () => perform(resume, [process]))),
    ...others.map((other) => entry(`Link to ${other} …`, "", () => openLinkMenu(name, other)))]);
}

function openLinkMenu(a, b) {
  openMenu(`Link ${withRole(a)} ↔ ${withRole(b)}`, about.menu.filter((item) => item.for === "link"), [a, b]);
}

const nodeAt = (target) => target?.closest("[data-node]:enabled")?.dataset.node;

// A line is drawn from one node to another, with the mouse or a finger.
function listenToLines() {
  const stage = byId("stage"), band = shape("line", { class: "way" }), sheet = shape("svg", { id: "band" }, band);
  let from = null;
  const end = () => {
    from = null;
    sheet.remove();
  };
  stage.addEventListener("pointerdown", (event) => { from = event.button === 0 ? nodeAt(event.target) : null; });
  stage.addEventListener("pointermove", (event) => {
    if (!places.has(from)) return;
    const box = stage.getBoundingClientRect(), { x, y } = places.get(from);
    const ends = { x1: x, y1: y, x2: event.clientX - box.left, y2: event.clientY - box.top };
    for (const [name, value] of Object.entries(ends)) band.setAttribute(name, value);
    byId("dots").after(sheet);
  });
  window.addEventListener("pointercancel", end);
  window.addEventListener("pointerup", (event) => {
    const to = nodeAt(document.elementFromPoint(event.clientX, event.clientY));
    if (from && to && from !== to) openLinkMenu(from, to);
    end();
  });
}

function listenToHands() {
  listenToLines();
  byId("stage").addEventListener("click", ({ target }) => {
    const { from, to } = target.closest("g")?.dataset ?? {};
    if (nodeAt(target)) openNodeMenu(nodeAt(target));
    else if (about.menu.length > 0 && servers.includes(from) && servers.includes(to)) openLinkMenu(from, to);
  });
  menu.addEventListener("pointerdown", ({ target }) => { if (target === menu) menu.close(); });
  menu.addEventListener("keydown", (event) => {
    const all = [...menu.querySelectorAll("div > button, summary, [open] > button")], by = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (!by) return;
    event.preventDefault();
    all.at((all.indexOf(document.activeElement) + by) % all.length).focus();
  });
  byId("heal").addEventListener("click", () => perform(itemCalled("Heal"), []));
  byId("client").addEventListener("click", () => order({ client: !frames.at(-1).has_client }));
  byId("save").addEventListener("click", saveAsPlan);
  byId("say").addEventListener("submit", (event) => {
    const [input] = event.target.elements;
    event.preventDefault();
    if (input.value.trim()) order({ say: input.value });
    input.value = "";
  });
}
