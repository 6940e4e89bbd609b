// A lane for each process: when it ran, was paused, was down; who led; where clients were.

const lanes = timeline ? timeline.lanes : [];
const membersChange = lanes.some((lane) => lane.member);
const laneHeight = (lane) =>
  lane.kind === "server" ? (membersChange ? 40 : 26) : lanes.length > 40 ? 12 : 18;
const laneName = (lane) => lane.role ? `${lane.node} ${lane.role}` : lane.node;
const MAJORITY = 14;
const showsMajority = () => servers.length > 1 && timeline.has_majority;

function laneTops() {
  let top = MAJORITY + 4;
  return lanes.map((lane) => { const at = top; top += laneHeight(lane); return at; });
}

function drawNodes(context, height) {
  let ups = 0, leads = 0, pauses = 0, starts = 0;
  if (showsMajority()) drawMajority(context, height);
  const tops = laneTops();
  lanes.forEach((lane, place) => {
    const isServer = lane.kind === "server";
    const tall = isServer ? 26 : laneHeight(lane), middle = tops[place] + tall / 2;
    const number = servers.indexOf(lane.node) + 1;
    const colour = number > 0 ? serverColour(number) : colours.faint;
    label(context, laneName(lane), middle, number > 0 ? colour : colours.text);
    clipped(context, height, () => {
      drawOut(context, lane, middle);
      for (const [from, to] of lane.up) {
        ups++;
        bar(context, from, to, middle, lane.kind === "server" ? 8 : 5, colour, lane.kind === "server" ? 0.38 : 0.3);
      }
      for (const stay of lane.joined) drawStay(context, stay, middle, tall);
      for (const lead of lane.leads) {
        leads++;
        drawLead(context, lane, lead, middle, colour);
      }
      for (const [from, to] of lane.starting ?? []) {
        starts++;
        drawWaiting(context, from, to, middle, tall, "starting", colours.slow);
      }
      for (const [from, to] of lane.paused) {
        pauses++;
        drawWaiting(context, from, to, middle, tall, "paused", colours.pause);
      }
      // A partly up server may still lead, so the upper half of its lane stays visible.
      for (const [cause, spans] of Object.entries(lane.stopped)) {
        for (const [from, to] of spans) drawWaiting(context, from, to, middle + 6, 22, cause, colours.doubt);
      }
      for (const [at] of lane.deaths) cross(context, xOf(at), middle);
      if (isServer && membersChange) drawMember(context, lane, middle + 16);
    });
  });
  return { lanes: lanes.length, ups, leads, pauses, starts, without: timeline.no_majority.length };
}

function drawMajority(context, height) {
  label(context, "majority", MAJORITY / 2);
  clipped(context, height, () => {
    bar(context, full.from, full.to, MAJORITY / 2, 3, colours.good, 0.7);
    for (const span of timeline.majority_unassured ?? []) drawOutage(context, span, "uncertain", colours.doubt);
    for (const span of timeline.majority_starting ?? []) drawOutage(context, span, "not ready", colours.doubt);
    for (const span of timeline.majority_uncertain) drawOutage(context, span, "uncertain", colours.doubt);
    for (const span of timeline.no_majority) drawOutage(context, span, "no majority", colours.bad);
  });
}

function drawOutage(context, [from, to], text, colour) {
  const x = xOf(from), width = Math.max(xOf(to) - x, 1.5);
  context.fillStyle = colour;
  context.fillRect(x, 0, width, MAJORITY);
  if (widthInView(x, x + width) > context.measureText(text).width + 8) {
    context.fillStyle = colours.panel;
    context.fillText(text, Math.max(x, GUTTER) + 5, MAJORITY / 2 + 0.5);
  }
}

function bar(context, from, to, middle, tall, colour, alpha) {
  const x = xOf(from);
  context.globalAlpha = alpha;
  context.fillStyle = colour;
  context.fillRect(x, middle - tall / 2, Math.max(xOf(to) - x, 1), tall);
  context.globalAlpha = 1;
}

const isRemoved = (lane) => lane.member?.at(-1)[1] < full.to;

// Between two lives there is a thin line, so that the lane can still be followed. A client that left
// does not come again, nor does a server that was removed.
function drawOut(context, lane, middle) {
  lane.up.forEach(([, to], place) => {
    const next = lane.up[place + 1]?.[0] ?? full.to;
    const isLast = place + 1 === lane.up.length;
    if (to >= next || (isLast && (lane.kind === "client" || isRemoved(lane)))) return;
    const x = xOf(to), end = xOf(next);
    context.strokeStyle = context.fillStyle = colours.kill;
    context.lineWidth = 1;
    context.setLineDash([2, 4]);
    context.beginPath();
    context.moveTo(x, Math.round(middle) + 0.5);
    context.lineTo(end, Math.round(middle) + 0.5);
    context.stroke();
    context.setLineDash([]);
    context.fillRect(x - 1, middle - 7, 2.5, 14);
    if (widthInView(x, end) > 44) backedText(context, "down", Math.max(x, GUTTER) + 6, middle - 7);
  });
}

// A line below the lane while the server is a member, with what began and ended it.
function drawMember(context, lane, y) {
  context.fillStyle = context.strokeStyle = colours.text;
  context.font = FONT.replace("11.5px", "10px");
  context.lineWidth = 1;
  const spans = lane.member ?? [];
  const word = (text, from, end) => {
    const x = Math.max(from, GUTTER) + 5, width = context.measureText(text).width;
    if (x + width + 4 > Math.min(end, right())) return from;
    context.fillText(text, x, y + 0.5);
    return x + width + 4;
  };
  spans.forEach(([from, to], place) => {
    const x = xOf(from), end = xOf(to), next = spans[place + 1];
    const begun = place > 0 ? "new disk" : from > full.from ? "joined" : "member";
    const free = word(begun, x, end);
    context.beginPath();
    for (const tick of [x, end]) {
      context.moveTo(Math.round(tick) + 0.5, y - 5);
      context.lineTo(Math.round(tick) + 0.5, y + 5);
    }
    context.moveTo(free, Math.round(y) + 0.5);
    context.lineTo(end, Math.round(y) + 0.5);
    context.stroke();
    if (to < full.to && !next) word("removed", end, right());
  });
  context.font = FONT;
}

function drawLead(context, lane, lead, middle, colour) {
  const x = xOf(lead.from_us), end = xOf(lead.to_us);
  const known = lead.superseded_us === null ? end : xOf(lead.superseded_us);
  context.fillStyle = colour;
  context.fillRect(x, middle - 8, Math.max(known - x, 2), 16);
  if (known < end) {
    hatch(context, known, middle - 8, end - known, 16, colour);
    context.strokeStyle = colour;
    context.lineWidth = 1;
    context.strokeRect(known, middle - 7.5, end - known, 15);
  }
  const paused = [lane.paused, ...Object.values(lane.stopped)].flat().sort(([one], [other]) => one - other)
    .find(([from, to]) => to > Math.max(view.from, lead.from_us) && from < lead.to_us);
  const from = Math.max(x, GUTTER), room = Math.min(known, paused ? xOf(paused[0]) : known, right()) - from - 10;
  const text = room > 130 && lead.ballot ? `leader, ballot ${lead.ballot}` : "leader";
  if (room > context.measureText(text).width) {
    context.fillStyle = colours.panel;
    context.fillText(text, from + 6, middle + 0.5);
  }
}

// It is there, and serves nobody.
function drawWaiting(context, from, to, middle, tall, text, colour) {
  const x = xOf(from), width = Math.max(xOf(to) - x, 2), height = tall - 8;
  context.fillStyle = colours.panel;
  context.fillRect(x, middle - height / 2, width, height);
  hatch(context, x, middle - height / 2, width, height, colour);
  context.strokeStyle = colour;
  context.lineWidth = 1;
  context.strokeRect(x + 0.5, middle - height / 2 + 0.5, width - 1, height - 1);
  if (widthInView(x, x + width) > context.measureText(text).width + 12) {
    const left = Math.max(x, GUTTER) + 6;
    context.fillStyle = colours.panel;
    context.fillRect(left - 3, middle - 6, context.measureText(text).width + 6, 12);
    context.fillStyle = colour;
    context.fillText(text, left, middle + 0.5);
  }
}

// A client wears the colour of the server that it is at.
function drawStay(context, stay, middle, tall) {
  const x = xOf(stay.from_us), end = xOf(stay.to_us), number = servers.indexOf(stay.server) + 1;
  context.fillStyle = number > 0 ? serverColour(number) : colours.faint;
  const thick = Math.min(10, tall - 4);
  context.fillRect(x, middle - thick / 2, Math.max(end - x, 1), thick);
  const from = Math.max(x, GUTTER);
  if (tall >= 18 && Math.min(end, right()) - from > 30) {
    context.fillStyle = colours.panel;
    context.font = FONT.replace("11.5px", "9.5px");
    context.fillText(`on ${stay.server}`, from + 4, middle + 0.5);
    context.font = FONT;
  }
  if (stay.left !== null) {
    context.fillStyle = colours.unknown;
    context.fillRect(end - 1, middle - 7, 2.5, 14);
  }
}

function cross(context, x, middle) {
  context.strokeStyle = colours.bad;
  context.lineWidth = 3;
  context.beginPath();
  context.moveTo(x - 6, middle - 6);
  context.lineTo(x + 6, middle + 6);
  context.moveTo(x + 6, middle - 6);
  context.lineTo(x - 6, middle + 6);
  context.stroke();
}

const holds = ([from, to], at) => from <= at && at < to;

function tipOfNodes(x, y) {
  const at = timeAt(x);
  if (y < MAJORITY && showsMajority()) {
    if (timeline.majority_uncertain.some((span) => holds(span, at))) return ["a majority depends on partly up servers or partly blocked links"];
    if (timeline.majority_starting?.some((span) => holds(span, at))) return ["a majority needs a server that is starting or stopping"];
    const without = timeline.no_majority.find((span) => holds(span, at));
    if (!without && timeline.majority_unassured?.some((span) => holds(span, at))) return ["possibly no server reaches a majority"];
    return without
      ? ["no majority of the servers is connected", `from ${moment(without[0])} for ${time(without[1] - without[0])}`]
      : ["a majority of the servers is connected"];
  }
  const tops = laneTops();
  const place = tops.findIndex((top, place) => y >= top && y < top + laneHeight(lanes[place]));
  if (place < 0) return null;
  const lane = lanes[place], lines = [laneName(lane)];
  const death = lane.deaths.find(([died]) => Math.abs(xOf(died) - x) < 8);
  if (death) lines.push(`exited unexpectedly at ${moment(death[0])}: ${death[1]}`);
  const up = lane.up.find((span) => holds(span, at)), paused = lane.paused.find((span) => holds(span, at));
  const starting = lane.starting?.find((span) => holds(span, at));
  const causes = Object.keys(lane.stopped).filter((cause) => lane.stopped[cause].some((span) => holds(span, at)));
  if (!up) {
    const again = lane.up.find(([from]) => from > at);
    lines.push(again ? `down, restarted at ${moment(again[0])}` : "down");
  } else if (paused) {
    lines.push(`paused from ${moment(paused[0])} for ${time(paused[1] - paused[0])}`);
  } else if (causes.length > 0) {
    lines.push(...causes);
  } else if (starting) {
    const [from, to] = starting;
    lines.push(`starting since ${moment(from)}${to < full.to ? `, ready after ${time(to - from)}` : ", never ready"}`);
  } else {
    lines.push("up");
  }
  for (const lead of lane.leads.filter((lead) => holds([lead.from_us, lead.to_us], at))) {
    lines.push(`leader${lead.ballot ? ` with ballot ${lead.ballot}` : ""} from ${moment(lead.from_us)} for ${time(lead.to_us - lead.from_us)}`);
    if (lead.superseded_us !== null && lead.superseded_us <= at) lines.push("superseded by a leader with a higher ballot");
  }
  const stay = lane.joined.findLast((stay) => stay.from_us <= at);
  if (stay && at < stay.to_us) lines.push(`connected to ${stay.server} since ${moment(stay.from_us)}`);
  if (stay && stay.left !== null && Math.abs(xOf(stay.to_us) - x) < 8) lines.push(`disconnected from ${stay.server}: ${stay.left}`);
  if (lane.kind === "server" && membersChange) lines.push(membership(lane.member ?? [], at));
  if (lane.sessions > 1) lines.push(`${lane.sessions} sessions`);
  return lines;
}

function membership(spans, at) {
  const place = spans.findIndex((span) => holds(span, at)), next = spans.find(([from]) => from > at);
  if (place >= 0) return `a member since ${moment(spans[place][0])}${place > 0 ? ", with a new disk" : ""}`;
  if (next) return `not yet a member: joins at ${moment(next[0])}`;
  return spans.length > 0 ? `no longer a member: removed at ${moment(spans.at(-1)[1])}` : "never a member";
}

function addNodes() {
  addChart({
    id: "nodes", name: "Nodes", draw: drawNodes, tip: tipOfNodes,
    height: () => MAJORITY + 8 + lanes.reduce((sum, lane) => sum + laneHeight(lane), 0),
  });
}
