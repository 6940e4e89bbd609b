// Draws who calls whom: a column of hosts for each distance from the test's own programs, and an arrow for each pair.

const CALL_BOX = { height: 28, rowGap: 34, columnGap: 240, margin: 12 };
// More labels would hide each other. Each arrow also has its label as a tooltip.
const MAX_LABELLED_CALL_EDGES = 14;
const callDiagram = byId("calls").querySelector("svg");

function svgElement(name, attributes, ...children) {
  const made = document.createElementNS(callDiagram.namespaceURI, name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

// A breadth-first search. A host that the test's programs do not reach stands before its first callee.
function callColumns(edges) {
  const columns = [], placed = new Set();
  const place = (hosts, depth) => {
    const added = [...new Set(hosts)].filter((host) => !placed.has(host));
    if (added.length === 0) return;
    added.forEach((host) => placed.add(host));
    (columns[depth] ??= []).push(...added);
    place(edges.filter((edge) => added.includes(edge.caller)).map((edge) => edge.callee), depth + 1);
  };
  place(edges.filter((edge) => edge.is_entry).map((edge) => edge.caller), 0);
  for (const { caller, callee } of edges) {
    place([caller], Math.max(columns.findIndex((hosts) => hosts.includes(callee)) - 1, 0));
  }
  return columns;
}

// The four points of a cubic curve. Opposite arrows get different heights, and an arrow within a column bends to its right.
function callCurve(from, to, boxWidth) {
  const shift = from.x > to.x || (from.x === to.x && from.y > to.y) ? 7 : 0;
  const [startY, endY] = [from.y + shift, to.y + shift];
  if (from.x === to.x) {
    const x = from.x + boxWidth, bend = x + Math.min(30 + Math.abs(from.y - to.y) / 3 + 3 * shift, 130);
    return [[x, startY], [bend, startY], [bend, endY], [x, endY]];
  }
  const [startX, endX] = from.x < to.x ? [from.x + boxWidth, to.x] : [from.x, to.x + boxWidth];
  return [[startX, startY], [(startX + endX) / 2, startY], [(startX + endX) / 2, endY], [endX, endY]];
}

function pointOnCurve(points, share) {
  if (points.length === 1) return points[0];
  return pointOnCurve(points.slice(1).map((point, index) => point.map((value, axis) => points[index][axis] * (1 - share) + value * share)), share);
}

function showCalls() {
  const edges = data.call_edges;
  if (edges.length === 0) return;
  const { height: boxHeight, rowGap, columnGap, margin } = CALL_BOX;
  const columns = callColumns(edges);
  const boxWidth = 24 + 8 * Math.max(...columns.flat().map((host) => host.length));
  const height = Math.max(...columns.map((hosts) => hosts.length)) * (boxHeight + rowGap);
  const places = new Map(columns.flatMap((hosts, column) => hosts.map((host, row) =>
    [host, { x: margin + column * (boxWidth + columnGap), y: height * (row + 0.5) / hosts.length, rows: hosts.length }])));
  const arrows = [], labels = [];
  for (const edge of edges) {
    const [from, to] = [places.get(edge.caller), places.get(edge.callee)];
    const points = callCurve(from, to, boxWidth), tone = edge.unserved > 0 ? "doubt" : "faint";
    const label = edge.total.toLocaleString("en") + (edge.unserved > 0 ? ` (${edge.unserved.toLocaleString("en")})` : "");
    const [tipX, tipY] = points[3], baseX = tipX + 9 * Math.sign(points[2][0] - tipX);
    arrows.push(svgElement("g", { class: tone },
      svgElement("title", {}, `${edge.caller} to ${edge.callee}: ${label}`),
      svgElement("path", { d: `M${points[0]} C${points.slice(1).join(" ")}` }),
      svgElement("polygon", { points: `${tipX},${tipY} ${baseX},${tipY - 4} ${baseX},${tipY + 4}` })));
    if (edges.length <= MAX_LABELLED_CALL_EDGES && from.x !== to.x) {
      // The arrows are further apart near the longer column.
      const [x, y] = pointOnCurve(points, from.rows > to.rows ? 0.3 : 0.7);
      labels.push(svgElement("text", { class: `label ${tone}`, x, y }, label));
    }
  }
  const boxes = [...places].flatMap(([host, { x, y }]) => [
    svgElement("rect", { x, y: y - boxHeight / 2, width: boxWidth, height: boxHeight, rx: 6 }),
    svgElement("text", { x: x + boxWidth / 2, y }, host)]);
  callDiagram.setAttribute("width", margin + columns.length * (boxWidth + columnGap) - columnGap / 2);
  callDiagram.setAttribute("height", height);
  callDiagram.append(...arrows, ...labels, ...boxes);
  byId("calls").hidden = false;
}
