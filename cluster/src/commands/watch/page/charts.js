// The charts of a report, over the frames. Operations are summed up, so their latency is drawn here.

const LIVE_US = 60e6;
let isZoomed = false;

function drawCharts() {
  full.from = times[0];
  full.to = Math.max(times.at(-1), full.from + 1000);
  GUTTER = gutterWidth();
  if (about.is_live && !isZoomed) {
    // The last minute, unless something earlier is looked at.
    view.from = Math.max(Math.min(full.to - LIVE_US, cursor.at - 5e6), full.from);
    view.to = Math.min(view.from + LIVE_US, full.to);
  } else if (!isZoomed) {
    zoom(full.from, full.to);
  }
  view.width = Math.max(byId("stack").clientWidth, 300);
  readColours();
  charts.forEach(drawChart);
  byId("chosen").parentElement.hidden = chosen.every((steps) => steps.at.length === 0);
  byId("reset").hidden = !isZoomed;
}

// A zoomed view turns the page when the cursor leaves it.
function drawCursor() {
  if (isZoomed && (cursor.at < view.from || cursor.at > view.to)) {
    const shown = view.to - view.from, from = Math.max(Math.min(cursor.at - shown / 10, times.at(-1) - shown), times[0]);
    Object.assign(view, { from, to: from + shown });
    drawCharts();
  }
  byId("cross").hidden = !inPlot(xOf(cursor.at));
  byId("cross").style.left = `${xOf(cursor.at)}px`;
}

const framesInView = () => frames.slice(placeAt(view.from), placeAt(view.to) + 1);

// A wait this long without a completion is an outage, and so is a silence in which this many operations were expected.
const OUTAGE_US = 5e5, OUTAGE_OPERATIONS = 5;

// The value that this share of the `[value, weight]` pairs does not exceed.
function quantile(pairs, share) {
  let left = share * pairs.reduce((sum, [, weight]) => sum + weight, 0);
  return pairs.toSorted((one, other) => one[0] - other[0]).find(([, weight]) => (left -= weight) <= 0)?.[0] ?? 0;
}

// The frames at which the parts of the throughput chart end. An outage is a part of its own: averaged with the burst
// of retries that follows it, it would vanish. Other parts end on a completion, so that slow traffic draws a level line.
function endsOfParts() {
  const busy = [...frames.keys()].filter((place) => place > 0 && frames[place].ok > 0);
  const usual = quantile(busy.slice(1).map((place, before) => [frames[place].ok / Math.max(times[place] - times[busy[before]], 1), 1]), 0.5);
  const shown = view.to - view.from, width = Math.min(Math.max(nice(shown / 100), 3 / usual), shown / 12);
  const ends = [0], end = (place) => { if (place > ends.at(-1)) ends.push(place); };
  let last = 0;
  for (const next of [...busy, frames.length]) {
    let waited = 0;
    for (let place = last + 1; place < next; place++) if (isWaiting(frames[place])) waited += times[place] - times[place - 1];
    if (last === 0 || waited >= OUTAGE_US || (times[next - 1] - times[last]) * usual >= OUTAGE_OPERATIONS) {
      end(last);
      end(next - 1);
    }
    if (times[next] - times[ends.at(-1)] >= width) end(next);
    last = next;
  }
  end(busy.at(-1));
  return ends;
}

function drawSummedRates(context, height) {
  const all = endsOfParts();
  const ends = all.filter((_, part) => times[all[part + 1] ?? all[part]] >= view.from && times[all[part - 1] ?? all[part]] <= view.to);
  const edges = ends.map((place) => times[place]), lasted = (part) => Math.max(edges[part + 1] - edges[part], 1);
  const ratesOf = (count) => ends.slice(1).map((end, part) =>
    frames.slice(ends[part] + 1, end + 1).reduce((sum, frame) => sum + frame[count], 0) / lasted(part) * 1e6);
  const answered = ratesOf("ok"), said = ratesOf("asked");
  // A scale that fits the burst after an outage would flatten the rest.
  const usual = quantile(answered.map((rate, part) => [rate, rate > 0 ? lasted(part) : 0]), 0.8);
  const outages = JSON.stringify(answered.flatMap((rate, part) => rate === 0 && answered[part - 1] > 0 ? [edges.slice(part, part + 2)] : []));
  // A frame counts what happened before its time.
  const lostAt = frames.filter((frame) => frame.lost > 0).map((frame) => frame.at_us - 1);
  return { ...drawRates(context, height, { edges, answered, said, lost: hasLosses ? ratesOf("lost") : null, lostAt }, 1.5 * usual || Infinity), outages };
}

function drawSummedLatency(context, height) {
  const shown = framesInView(), all = shown.flatMap((frame) => frame.latency_us ?? []).map((us) => Math.log10(Math.max(us, 1)));
  const low = Math.floor(Math.min(3, ...all)), high = Math.ceil(Math.max(4, ...all));
  const y = (us) => height - 8 - (Math.log10(Math.max(us, 1)) - low) / (high - low) * (height - 28);
  for (let power = low; power <= high; power++) gridLine(context, time(10 ** power).replace(/\.0+ /, " "), y(10 ** power));
  for (const { at_us, latency_us, not_ok, lost } of shown) {
    const x = xOf(at_us);
    if (!inPlot(x)) continue;
    context.fillStyle = colours.unknown;
    if (not_ok > 0) context.fillText("×", x - 3, 7);
    if (!latency_us) continue;
    const [median, longest] = latency_us.map(y);
    context.fillStyle = colours.said;
    context.fillRect(x - 0.5, longest, 1, median - longest);
    context.fillStyle = lost > 0 ? colours.lost : colours.ok;
    context.fillRect(x - 2, median - 2, 4, 4);
  }
  return { points: all.length / 2 };
}

function tipOfSummedLatency(x) {
  const { latency_us, ok, refused, not_ok, at_us } = frames[placeAt(timeAt(x + 2))];
  if (!latency_us) return null;
  return [`median ${time(latency_us[0])}, max ${time(latency_us[1])}`, `${whole(ok - refused)} ok, ${refused ? `${whole(refused)} refused, ` : ""}${whole(not_ok)} failed or unknown, at ${moment(at_us)}`];
}

function addCharts() {
  addFaults();
  addNodes();
  addChart({
    id: "latency", name: "Latency", draw: drawSummedLatency, tip: tipOfSummedLatency, height: () => 130,
    key: () => [key("median", colours.ok), key("max", colours.said), key("× failed or unknown", colours.unknown),
      ...(hasLosses ? [key("with lost writes", colours.lost)] : [])],
  });
  addThroughput();
  charts.at(-1).draw = drawSummedRates;
  addChosen();
  charts.at(-1).title.firstChild.textContent = "Replication progress";
  const stack = byId("stack"), placeOf = (event) => event.clientX - stack.getBoundingClientRect().left;
  stack.addEventListener("mousemove", (event) => {
    const chart = charts.find(({ canvas }) => canvas === event.target), x = placeOf(event);
    showTip(event, chart && frames.length > 0 && inPlot(x) ? chart.tip(x, event.offsetY, chart.height()) : null);
  });
  stack.addEventListener("mouseleave", () => { tip.hidden = true; });
  listenToDrags(() => {
    isZoomed = true;
    goTo(Math.ceil(view.from));
  }, goTo);
  byId("reset").addEventListener("click", () => {
    isZoomed = false;
    draw();
  });
}
