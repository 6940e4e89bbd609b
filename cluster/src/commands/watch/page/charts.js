// The charts of a report, over the frames. Operations are summed up, so their latency is drawn here.

const LIVE_US = 60e6;
let isZoomed = false;

function drawCharts() {
  full.from = times[0];
  full.to = Math.max(times.at(-1), full.from + 1000);
  if (about.is_live) {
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

function drawCursor() {
  byId("cross").hidden = !inPlot(xOf(cursor.at));
  byId("cross").style.left = `${xOf(cursor.at)}px`;
}

const framesInView = () => frames.slice(placeAt(view.from), placeAt(view.to) + 1);

function drawSummedRates(context, height) {
  // A part holds a whole number of frames and some operations, or the line would be a comb.
  const apart = (full.to - full.from) / Math.max(frames.length - 1, 1);
  const parts = Math.min(Math.max(framesInView().reduce((sum, frame) => sum + frame.asked, 0) / 3, 12), 100);
  const each = Math.ceil(nice(Math.max((view.to - view.from) / parts / apart, 1)));
  const start = Math.floor(placeAt(view.from) / each) * each, said = [], answered = [];
  let end = start;
  for (; end + each < frames.length && times[end] <= view.to; end += each) {
    const part = frames.slice(end + 1, end + each + 1), seconds = Math.max(times[end + each] - times[end], 1) / 1e6;
    said.push(part.reduce((sum, frame) => sum + frame.asked, 0) / seconds);
    answered.push(part.reduce((sum, frame) => sum + frame.ok, 0) / seconds);
  }
  const width = (times[end] - times[start]) / said.length || 1;
  return drawRates(context, height, { first: times[start], width, answered, said });
}

function drawSummedLatency(context, height) {
  const shown = framesInView(), all = shown.flatMap((frame) => frame.latency_us ?? []).map((us) => Math.log10(Math.max(us, 1)));
  const low = Math.floor(Math.min(3, ...all)), high = Math.ceil(Math.max(4, ...all));
  const y = (us) => height - 8 - (Math.log10(Math.max(us, 1)) - low) / (high - low) * (height - 28);
  for (let power = low; power <= high; power++) gridLine(context, time(10 ** power).replace(/\.0+ /, " "), y(10 ** power));
  for (const { at_us, latency_us, not_ok } of shown) {
    const x = xOf(at_us);
    if (!inPlot(x)) continue;
    context.fillStyle = colours.failed;
    if (not_ok > 0) context.fillText("×", x - 3, 7);
    if (!latency_us) continue;
    const [median, longest] = latency_us.map(y);
    context.fillStyle = colours.said;
    context.fillRect(x - 0.5, longest, 1, median - longest);
    context.fillStyle = colours.ok;
    context.fillRect(x - 2, median - 2, 4, 4);
  }
  return { points: all.length / 2 };
}

function tipOfSummedLatency(x) {
  const { latency_us, ok, not_ok, at_us } = frames[placeAt(timeAt(x + 2))];
  if (!latency_us) return null;
  return [`median ${time(latency_us[0])}, longest ${time(latency_us[1])}`, `${whole(ok)} ok, ${whole(not_ok)} not, at ${moment(at_us)}`];
}

function addCharts() {
  addFaults();
  addNodes();
  addChart({
    id: "latency", name: "Latency", draw: drawSummedLatency, tip: tipOfSummedLatency, height: () => 130,
    key: () => [key("median", colours.ok), key("longest", colours.said), key("× not ok", colours.failed)],
  });
  addThroughput();
  charts.at(-1).draw = drawSummedRates;
  addChosen();
  charts.at(-1).title.firstChild.textContent = "How far each replica is";
  const stack = byId("stack"), placeOf = (event) => event.clientX - stack.getBoundingClientRect().left;
  stack.addEventListener("mousemove", (event) => {
    const chart = charts.find(({ canvas }) => canvas === event.target), x = placeOf(event);
    showTip(event, chart && frames.length > 0 && inPlot(x) ? chart.tip(x, event.offsetY, chart.height()) : null);
  });
  stack.addEventListener("mouseleave", () => { tip.hidden = true; });
  stack.addEventListener("click", (event) => { if (inPlot(placeOf(event))) goTo(timeAt(placeOf(event))); });
  byId("reset").addEventListener("click", () => {
    isZoomed = false;
    draw();
  });
}
