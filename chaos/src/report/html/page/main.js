// Puts the page together, and lets it be looked at.

const stack = byId("stack"), cross_line = byId("cross");

function draw() {
  if (!timeline) return;
  view.width = Math.max(stack.clientWidth, 280);
  readColours();
  charts.forEach(drawChart);
  followZoom();
  byId("reset").hidden = view.from === full.from && view.to === full.to;
}

function placeOf(event) {
  const box = stack.getBoundingClientRect();
  return event.clientX - box.left;
}

function hover(event) {
  const x = placeOf(event);
  cross_line.hidden = !inPlot(x);
  cross_line.style.left = `${x}px`;
  cross_line.classList.toggle("left", x > view.width - 90);
  cross_line.firstElementChild.textContent = moment(timeAt(x));
  const chart = charts.find(({ canvas }) => canvas === event.target);
  const lines = chart && inPlot(x) && event.buttons === 0 ? chart.tip(x, event.offsetY, chart.height()) : null;
  showTip(event, lines);
}

function leave() {
  cross_line.hidden = true;
  tip.hidden = true;
}

function seeAll() {
  zoom(full.from, full.to);
  draw();
}

function listen() {
  stack.addEventListener("mousemove", hover);
  stack.addEventListener("mouseleave", leave);
  listenToDrags(draw);
  stack.addEventListener("dblclick", seeAll);
  byId("reset").addEventListener("click", seeAll);
  let width = 0;
  new ResizeObserver(() => {
    if (stack.clientWidth !== width) {
      width = stack.clientWidth;
      draw();
    }
  }).observe(stack);
}

showHeader();
showKeyEvents();
showLog();
showViolations();
showCalls();
showTables();
showPlan();
listenToTheme();
if (timeline) {
  byId("charts").hidden = false;
  cross_line.append(element("span"));
  addFaults();
  // An imported history has no servers.
  if (servers.length > 0) addNodes();
  if (operations.rows) addOperations();
  addLatency();
  addThroughput();
  if (chosen.length > 0) addChosen();
  addResources();
  draw();
  listen();
}
document.body.dataset.ready = "1";
