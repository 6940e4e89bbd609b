// The key events, and the merged log of all nodes, which follows the timeline's zoom.

// The number of rows that are added to the document at a time.
const LOG_PAGE = 500;
let logRange = null;

function logRow(at, source, text, kind) {
  const who = element("span", { class: "who", title: source }, source);
  const number = servers.indexOf(source.split(/[/ ]/)[0]) + 1;
  if (number > 0) who.style.color = `var(--s${(number - 1) % 9 + 1})`;
  // The fields of a structured line recede behind its message.
  const [message] = text.split(" · ", 1);
  return element("div", { class: `row is-${kind}` }, element("span", { class: "when" }, moment(at)), who, message,
    element("span", { class: "faint" }, text.slice(message.length)));
}

function alignSources(list, names) {
  list.style.setProperty("--who", `${Math.min(Math.max(...names.map((name) => name.length)), 24) + 2}ch`);
}

function showKeyEvents() {
  if (data.key_events.length === 0) return;
  byId("key-events").hidden = false;
  const list = byId("key-events").querySelector(".rows");
  alignSources(list, data.key_events.map((event) => event.source));
  for (const event of data.key_events) {
    const row = logRow(event.at_us, event.source, event.text, event.kind);
    row.title = event.text;
    if (event.similar > 0) row.append(element("span", { class: "faint" }, ` (+${whole(event.similar)} similar)`));
    if (data.log) {
      row.tabIndex = 0;
      row.addEventListener("click", () => { if (getSelection().isCollapsed) showInLog(event); });
      row.addEventListener("keydown", ({ key }) => { if (key === "Enter") showInLog(event); });
    }
    list.append(row);
  }
}

function showInLog(event) {
  byId("log-filter").value = byId("log-source").value = "";
  byId("log-severe").checked = false;
  if (timeline) zoom(event.at_us - 1e6, event.at_us + 1e6);
  draw();
  fillLog(event);
  byId("log").scrollIntoView({ block: "nearest" });
}

function showLog() {
  if (!data.log) return;
  const { sources, note } = data.log;
  byId("log").hidden = false;
  byId("log-note").textContent = note ?? "";
  alignSources(byId("log-rows"), sources.map((source) => source.label));
  sources.forEach(({ label, path }, index) => {
    byId("log-source").append(element("option", { value: index }, label));
    const href = `./${path.split("/").map(encodeURIComponent).join("/")}`;
    byId("log-files").append(" ", data.is_in_run_dir ? element("a", { href }, path) : path);
  });
  for (const id of ["log-filter", "log-source", "log-severe"]) byId(id).addEventListener("input", () => fillLog());
  followZoom();
}

function followZoom() {
  const range = `${view.from} ${view.to}`;
  if (data.log && range !== logRange) fillLog();
  logRange = range;
}

// The lines that pass the filters. Without a zoom, that includes those before and after the run.
function matchingLines() {
  const isZoomed = view.from > full.from || view.to < full.to;
  const wanted = byId("log-filter").value.toLowerCase(), chosenSource = byId("log-source").value;
  const onlySevere = byId("log-severe").checked;
  return data.log.lines.filter(([at, source, severity, text]) =>
    (!isZoomed || (view.from <= at && at <= view.to)) && (chosenSource === "" || Number(chosenSource) === source) &&
    (!onlySevere || severity === "warning" || severity === "error") && text.toLowerCase().includes(wanted));
}

// Shows the matching lines around a key event, or else from the start of the run.
function fillLog(event) {
  const lines = matchingLines(), list = byId("log-rows");
  const exact = event ? lines.findIndex(([at, , , text]) => at === event.at_us && text === event.text) : -1;
  const next = lowerBound(lines.map(([at]) => at), event?.at_us ?? 0);
  const target = exact >= 0 ? exact : Math.min(next, lines.length - 1);
  const rows = (from, to) => lines.slice(from, to).map(([at, source, severity, text]) =>
    logRow(at, data.log.sources[source].label, text, severity));
  let from = Math.max(target - LOG_PAGE / 5, 0), to = from + LOG_PAGE;
  const earlier = element("button", { type: "button" }, "earlier lines"), later = element("button", { type: "button" }, "later lines");
  const showButtons = () => {
    earlier.hidden = from === 0;
    later.hidden = to >= lines.length;
  };
  earlier.addEventListener("click", () => {
    const end = from, height = list.scrollHeight;
    from = Math.max(from - LOG_PAGE, 0);
    earlier.after(...rows(from, end));
    showButtons();
    list.scrollTop = list.scrollHeight - height;
  });
  later.addEventListener("click", () => {
    later.before(...rows(to, to + LOG_PAGE));
    to += LOG_PAGE;
    showButtons();
  });
  const shown = rows(from, to), row = shown[target - from];
  list.replaceChildren(earlier, ...shown, later);
  showButtons();
  if (exact >= 0) row.classList.add("marked");
  list.scrollTop = row ? row.offsetTop - (event ? list.clientHeight / 2 : 0) : 0;
  byId("log-count").textContent = `${whole(lines.length)} of ${whole(data.log.lines.length)} lines`;
}
