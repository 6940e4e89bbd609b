// How many operations a second were said and answered.

let rates = null;

// Wide enough that a part of the run with steady traffic is no comb.
function widthOfPart() {
  const [from, to] = inView();
  const shown = view.to - view.from;
  const fine = shown / ((right() - GUTTER) / 4);
  const full = shown / Math.max((to - from) / 3, 1);
  return nice(Math.min(Math.max(fine, full), shown / 10));
}

function countParts(sorted, edges) {
  return edges.slice(1).map((end, part) => (lowerBound(sorted, end) - lowerBound(sorted, edges[part])) / (end - edges[part]) * 1e6);
}

// An outage is a part of its own: averaged with the burst of retries that follows it, it would vanish.
// A short part between two outages borrows from the second, since one response in a microsecond is not a rate.
function edgesOfParts() {
  const width = widthOfPart(), first = (Math.floor(view.from / width) - 1) * width;
  const grid = Array.from({ length: Math.ceil((view.to - first) / width) + 2 }, (_, part) => first + part * width);
  const cuts = [];
  for (const [from, to] of data.outages) {
    cuts.push(Math.max(from + 1, (cuts.at(-1) ?? -Infinity) + Math.min(to - from, width) / 2), to);
  }
  const edges = [...grid.filter((at) => cuts.every((cut) => Math.abs(cut - at) >= width / 2)), ...cuts].sort((a, b) => a - b);
  return edges.slice(lowerBound(edges, view.from + 1) - 1, lowerBound(edges, view.to) + 1);
}

function drawThroughput(context, height) {
  const edges = edgesOfParts(), answered = countParts(operations.answered, edges), said = countParts(operations.said, edges);
  const lost = damageKinds.includes("l") ? countParts(operations.lost, edges) : null;
  return drawRates(context, height, { edges, answered, said, lost, lostAt: operations.lost });
}

// Operations a second, in the parts between `edges`. Rates above `limit` may run off the chart.
function drawRates(context, height, counted, limit = Infinity) {
  const { edges, answered, said } = rates = counted, parts = said.length, losses = spansOfLosses(counted);
  const peak = Math.max(0, ...answered, ...said), most = nice(Math.min(peak, limit) || 1);
  rates.clippedPeak = peak > most * 1.1 ? peak : null;
  const bottom = height - 6, y = (rate) => Math.max(bottom - rate / most * (bottom - 10), -2);
  for (const share of [0, 0.5, 1]) gridLine(context, rateText(most * share), y(most * share));
  clipped(context, height, () => {
    context.lineWidth = 1;
    context.strokeStyle = colours.said;
    outline(context, said, edges, y);
    context.stroke();
    context.fillStyle = context.strokeStyle = colours.ok;
    context.lineWidth = 1.5;
    outline(context, answered, edges, y);
    context.stroke();
    context.lineTo(xOf(edges.at(-1)), bottom);
    context.lineTo(xOf(edges[0]), bottom);
    context.globalAlpha = 0.4;
    context.fill();
    context.fillStyle = colours.lost;
    context.globalAlpha = 0.85;
    for (const [from, to, rate] of losses) {
      const x = Math.round(xOf(from));
      context.fillRect(x, y(rate), Math.max(Math.round(xOf(to)) - x, 3), bottom - y(rate));
    }
  });
  return { parts, peak, losses: JSON.stringify(losses) };
}

// The start, end and rate of each part with lost writes. Consecutive parts extend only from their first loss to their last.
function spansOfLosses({ edges, lost, lostAt }) {
  return (lost ?? []).flatMap((rate, part) => rate === 0 ? [] : [[
    lost[part - 1] > 0 ? edges[part] : lostAt[lowerBound(lostAt, edges[part])],
    lost[part + 1] > 0 ? edges[part + 1] : lostAt[lowerBound(lostAt, edges[part + 1]) - 1],
    rate,
  ]]);
}

function outline(context, counts, edges, y) {
  context.beginPath();
  counts.forEach((count, part) => {
    const x = xOf(edges[part]);
    if (part === 0) context.moveTo(x, y(count)); else context.lineTo(x, y(count));
    context.lineTo(xOf(edges[part + 1]), y(count));
  });
}

const rateText = (rate) => `${rate >= 10 || rate === 0 ? whole(Math.round(rate)) : rate.toFixed(rate < 1 ? 2 : 1)}/s`;

const answeredName = () => hasRefusals ? "succeeded or refused" : "succeeded";

function tipOfThroughput(x) {
  const part = lowerBound(rates.edges, timeAt(x)) - 1;
  if (!(part in rates.said)) return null;
  const from = rates.edges[part];
  return [
    `${rateText(rates.answered[part])} ${answeredName()}`, `${rateText(rates.said[part])} invoked`,
    ...(rates.lost?.[part] > 0 ? [`${rateText(rates.lost[part])} acknowledged, then lost`] : []),
    `from ${moment(from)} for ${time(rates.edges[part + 1] - from)}`,
  ];
}

function addThroughput() {
  addChart({
    id: "throughput", name: "Throughput", draw: drawThroughput, tip: tipOfThroughput,
    height: () => 110,
    key: () => [key(answeredName(), colours.ok), key("invoked", colours.said),
      ...(rates.lost ? [key("acknowledged, then lost", colours.lost)] : []),
      ...(rates.clippedPeak ? [`peak of ${rateText(rates.clippedPeak)} is off the scale`] : [])],
  });
}
