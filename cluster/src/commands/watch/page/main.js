// Puts the page together, and keeps it up with what it is sent.

const CHARTS_EVERY_MS = 1000, GONE_AFTER_MS = 2000;
let drawnAt = 0, heardAt = performance.now();

// Shows the moment of the cursor.
function show() {
  if (frames.length === 0) return;
  const step = stepNear(0), frame = step ?? frames[placeAt(cursor.at)], rates = ratesAt(cursor.at);
  drawStage(frame, step ? new Map() : rates, step?.sent.find((sent) => sent.words));
  showBanner(frame);
  showGuide(frames.at(-1));
  showStep(step);
  showReplicas(frame, stepNear(-1));
  // What a cluster's servers report is a little ahead of its frame at times.
  showFeeds(about.is_live && cursor.plays ? Infinity : cursor.at);
  showCounts(frame, rates);
  showPlayer();
  drawCursor();
  const [start, end] = isChat() ? ["Start sending", "Stop sending"] : ["Start a client", "Stop the client"];
  fill(byId("client"), frames.at(-1).has_client ? end : start);
  byId("client").title = isChat() ? "Sends a message every three seconds" : "Reads and writes the keys k0 to k9, four times a second";
}

// The same with the charts.
function draw() {
  if (frames.length === 0) return;
  drawnAt = performance.now();
  drawCharts();
  showFlags();
  show();
}

function listenToFilm() {
  const source = new EventSource("frames");
  const on = (name, take) => source.addEventListener(name, (event) => take(JSON.parse(event.data)));
  let isNew = false, isChanged = false, isAnswered = false, shown = null;
  on("begin", (told) => {
    forgetFrames();
    about = told;
    isNew = isChanged = true;
  });
  on("about", (told) => {
    about = told;
    isChanged = true;
  });
  on("frame", addFrame);
  on("shown", (left) => {
    [heardAt, isAnswered] = [performance.now(), true];
    if (left > 0) return;
    if (isChanged || document.body.classList.contains("gone")) showAbout();
    document.body.classList.remove("gone");
    if (frames.length === 0 || (frames.at(-1) === shown && !isChanged)) return;
    if (isChanged) showViolations();
    if (isNew) goTo(about.chapters.length > 0 ? 0 : Infinity, true);
    if (isNew && !about.is_live && about.violations.length > 0) goToViolation(about.gravest);
    if (cursor.plays && about.is_live) cursor.at = times.at(-1);
    if (isChanged || (!document.hidden && heardAt > drawnAt + CHARTS_EVERY_MS)) draw(); else if (!document.hidden) show();
    if (cursor.plays && about.is_live) frames.slice(frames.lastIndexOf(shown) + 1).slice(-3).forEach(sendDots);
    [isNew, isChanged, shown] = [false, false, frames.at(-1)];
    document.body.dataset.ready = "1";
  });
  // Every answer ends, and the browser asks again: only a long silence means something. The time to draw is none.
  source.addEventListener("error", () => {
    if (isAnswered) [heardAt, isAnswered] = [performance.now(), false];
    const isGone = source.readyState === EventSource.CLOSED || performance.now() > heardAt + GONE_AFTER_MS;
    if (!isGone || document.body.classList.contains("gone")) return;
    document.body.classList.add("gone");
    byId("notices").append(element("p", {}, "paxosctl watch has ended. This page shows its last state."));
  });
}

addCharts();
listenToTheme();
listenToHands();
listenToGuide();
listenToPlayer();
listenToFilm();
window.addEventListener("resize", () => {
  byId("dots").replaceChildren();
  draw();
});
document.addEventListener("visibilitychange", draw);
