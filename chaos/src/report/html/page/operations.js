// A bar for each operation, from its call to its answer, in a row for each client or for each key. The
// rows of operations that show violations come first.

const OPERATION = 17, MOST_LINES = 40;
let byKey = false, linesInView = null;

// The rows of those that are in view, as many as there is room for.
function findLines() {
  const { rows } = operations, column = byKey ? rows.key : clientRows.column, names = byKey ? rows.keys : clientRows.names;
  const concerned = new Set(rows.concerned.map((place) => column[place]));
  const seen = new Set(concerned), damaged = new Set();
  const [from, to] = openInView();
  for (let place = from; place < to; place++) {
    if (!isInView(place)) continue;
    seen.add(column[place]);
    if (damageOf(place)) damaged.add(column[place]);
  }
  const rank = (row) => concerned.has(row) ? 0 : damaged.has(row) ? 1 : 2;
  const order = [...seen].sort((a, b) => rank(a) - rank(b) || a - b);
  const shown = order.slice(0, MOST_LINES);
  return { column, names, shown, more: order.length - shown.length, top: new Map(shown.map((row, place) => [row, place * OPERATION])) };
}

const endOf = (place) => operations.latency[place] > 0 ? operations.said[place] + operations.latency[place] : full.to;
const isInView = (place) => operations.said[place] <= view.to && endOf(place) >= view.from;

// A process ends with an operation of unknown outcome, and a new one takes its place. The successor continues its row.
function packClients() {
  const { rows, said, fate, by, count } = operations, last = [], rowOf = [], names = [], vacancies = new Map();
  rows.client.forEach((process, place) => { last[process] = place; });
  const column = new Uint32Array(count);
  rows.client.forEach((process, place) => {
    const client = by[place];
    if (!vacancies.has(client)) vacancies.set(client, []);
    const vacant = vacancies.get(client);
    if (rowOf[process] === undefined) {
      const index = vacant.findIndex(({ since }) => since <= said[place]);
      const row = rowOf[process] = index < 0 ? names.push(rows.clients[process]) - 1 : vacant.splice(index, 1)[0].row;
      if (index >= 0 && !names[row].endsWith(" …")) names[row] += " …";
    }
    column[place] = rowOf[process];
    const isRetired = last[process] === place && fate[place] === UNKNOWN && endOf(place) < full.to;
    if (isRetired) vacant.push({ row: rowOf[process], since: endOf(place) });
  });
  return { column, names };
}

const clientRows = operations?.rows && packClients();

// Whoever was called long before may still be open: the longest of all answered says how long.
const longest = operations && operations.latency.reduce((most, latency) => Math.max(most, latency), 0);
const openInView = () => [lowerBound(operations.said, view.from - longest), lowerBound(operations.said, view.to + 1)];

function drawOperations(context, height) {
  linesInView = findLines();
  const { column, names, shown, more, top } = linesInView;
  for (const row of shown) label(context, names[row] || "all", top.get(row) + OPERATION / 2, colours.text);
  if (more > 0) label(context, `${whole(more)} more`, height - 8);
  const concerned = new Set(operations.rows.concerned);
  const [from, to] = openInView();
  let bars = 0;
  clipped(context, height, () => {
    const last = new Map(), onTop = [];
    for (let place = from; place < to; place++) {
      const row = column[place], y = top.get(row);
      if (y === undefined || !isInView(place)) continue;
      bars++;
      const x = xOf(operations.said[place]), end = Math.max(xOf(endOf(place)), x + 1);
      if (damageOf(place) || concerned.has(place)) {
        onTop.push([place, x, end, y]);
        continue;
      }
      // Of many within a pixel one is seen.
      if (end < (last.get(row) ?? -1)) continue;
      last.set(row, Math.floor(x) + 1);
      drawOperation(context, place, x, end, y, false);
    }
    for (const [place, x, end, y] of onTop) drawOperation(context, place, x, Math.max(end, x + 2), y, concerned.has(place));
  });
  return { bars, lines: shown.length, concerned: concerned.size };
}

function drawOperation(context, place, x, end, y, isConcerned) {
  const damage = damageOf(place);
  context.fillStyle = colours[damage?.[0] ?? FATES[operations.fate[place]]];
  // A wide bar stays light, so that its text is legible.
  context.globalAlpha = damage ? end - x < 24 ? 1 : 0.55 : operations.read[place] ? 0.2 : 0.45;
  context.fillRect(x, y + 2, end - x, OPERATION - 5);
  context.globalAlpha = 1;
  if (isConcerned) {
    context.strokeStyle = colours.text;
    context.strokeRect(x, y + 1.5, end - x, OPERATION - 4);
  }
  if (end - x < 4) return;
  context.fillRect(x, y + 2, 1.5, OPERATION - 5);
  const text = operations.texts[place], from = Math.max(x, GUTTER);
  if (!text || Math.min(end, right()) - from < 24) return;
  context.fillStyle = colours.text;
  context.fillText(fit(context, text, Math.min(end, right()) - from - 8), from + 5, y + OPERATION / 2);
}

function tipOfOperations(x, y) {
  if (!linesInView) return null;
  const { column, shown } = linesInView, row = shown[Math.floor(y / OPERATION)];
  const at = timeAt(x), reach = timeAt(x + 3) - at, [from, to] = openInView();
  for (let place = to - 1; place >= from; place--) {
    if (column[place] === row && operations.said[place] <= at + reach && endOf(place) >= at - reach) return tipOfOperation(place);
  }
  return null;
}

function tipOfOperation(place) {
  const { rows, said, latency, fate, via, texts } = operations;
  const key = rows.keys[rows.key[place]], answered = latency[place] > 0;
  const lines = [`${rows.clients[rows.client[place]]}: ${texts[place] || (key ? `${operations.read[place] ? "read" : "write"} of ${key}` : operations.read[place] ? "read" : "write")}`];
  lines.push(`invoked at ${moment(said[place])}`);
  const server = servers[via[place] - 1], by = server ? ` on ${server}` : "";
  if (fate[place] === OK) lines.push(`${isRefused(place) ? "refused" : "completed"}${by} ${responseTime(place)}`);
  if (fate[place] === FAILED) lines.push(`failed after ${time(latency[place])}${data.traffic.counts_commands ? "" : ": it had no effect"}`);
  if (fate[place] === UNKNOWN) lines.push(`${answered ? `indeterminate ${responseTime(place)}` : "no response"}: it may have taken effect`);
  if (damageOf(place)) lines.push(`✕ ${damageOf(place)[1]}`);
  return lines;
}

function addOperations() {
  addChart({
    id: "operations", name: "Operations", draw: drawOperations, tip: tipOfOperations,
    height: () => { const { shown, more } = findLines(); return Math.max(shown.length, 1) * OPERATION + (more > 0 ? 16 : 4); },
    key: () => [key(hasRefusals ? "ok or refused" : "ok", colours.ok), key("unknown", colours.unknown), key("failed", colours.failed),
      ...damageKinds.map((kind) => key(DAMAGE[kind][1], colours[DAMAGE[kind][0]])),
      ...(operations.rows.concerned.length > 0 ? [element("span", { class: "key outlined" }, "in an example below")] : [])],
  });
  if (operations.rows.keys.length < 2) return;
  const change = element("button", { type: "button", id: "by" }, "by client");
  change.addEventListener("click", () => {
    byKey = !byKey;
    change.textContent = byKey ? "by key" : "by client";
    draw();
  });
  charts.at(-1).title.append(change);
}
