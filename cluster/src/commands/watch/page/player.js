// Which moment is shown: the newest, one that runs at some speed, or one single step.

const TICK_MS = 50, STEP_MS = 1400;

// `step` is the chapter and the place in it, while steps are gone through.
const cursor = { at: 0, plays: true, step: null };
const chapters = new Map();
// Steps are taken one after the other, though a chapter may have to be fetched for one.
let stepping = Promise.resolve(), steppedAt = 0;

const speed = () => Number(byId("speed").value);
const stepNear = (by) => cursor.step?.steps[cursor.step.place + by];

function goTo(at, plays = false) {
  Object.assign(cursor, { at: Math.min(Math.max(at, times[0] ?? 0), times.at(-1) ?? 0), plays, step: null });
  byId("dots").replaceChildren();
  draw();
}

function goLive() {
  if (!cursor.plays) goTo(Infinity, true);
}

function goToViolation(place) {
  const { from, until } = momentsOf(about.violations[place]), margin = Math.max((until - from) / 2, 1e6);
  isZoomed = !about.is_live;
  zoom(from - margin, until + margin);
  goTo(from);
  const { slot } = about.violations[place];
  const isAbout = (frame) =>
    frame.sent.some((sent) => sent.words?.includes(` slot ${slot}:`)) || serversOf(frame).some((node) => hasMet(node, slot));
  if (about.chapters.length > 0) step(1, slot ? isAbout : isLoud);
}

async function chapter(number) {
  if (!chapters.has(number)) {
    const answer = await fetch(`steps/${number}`);
    if (!answer.ok) throw new Error(await answer.text());
    if (chapters.size > 4) chapters.clear();
    chapters.set(number, await answer.json());
    noteProposals(chapters.get(number));
  }
  return chapters.get(number);
}

const isLoud = (frame) => byId("quiet").checked || !frame.sent.some((sent) => sent.is_quiet);

// The next step that is wanted, forwards or back; null at either end.
async function findStep(by, isWanted) {
  const { at, step } = cursor;
  // The first election of a simulated run is at time 0.
  const isBeyond = (frame) => step || (by > 0 ? frame.at_us > at || at === 0 : frame.at_us < at);
  let number = step?.number ?? Math.max(lowerBound(about.chapters, at) - 1, 0), place = step && step.place + by;
  for (; number in about.chapters; number += by, place = null) {
    const steps = await chapter(number);
    for (place ??= by > 0 ? 0 : steps.length - 1; place in steps; place += by) {
      if (isBeyond(steps[place]) && isWanted(steps[place])) return { number, place, steps };
    }
  }
  return null;
}

function step(by, isWanted = isLoud) {
  if (about.chapters.length === 0) return goTo(times[placeAt(cursor.at) + by] ?? cursor.at);
  stepping = stepping.then(() => findStep(by, isWanted)).then((found) => {
    if (!found) return goTo(by * Infinity);
    const frame = found.steps[found.place], message = frame.sent.find((sent) => sent.words);
    Object.assign(cursor, { step: found, at: frame.at_us });
    show();
    byId("dots").replaceChildren();
    if (message) sendDot(frame, message, message.kind, { delay: 0, duration: calm.matches ? 0 : 500 }, 0.45);
    else sendDots(frame);
  }).catch((error) => fill(byId("happens"), `Cannot load the next step: ${error.message}`));
}

// Lets the time of a saved run pass.
function tick(passed_ms) {
  if (!cursor.plays || about.is_live || frames.length === 0) return;
  if (speed() === 0) {
    if (performance.now() < steppedAt + STEP_MS) return;
    steppedAt = performance.now();
    return step(1);
  }
  const before = placeAt(cursor.at);
  if (cursor.step) byId("dots").replaceChildren();
  cursor.at = Math.min(cursor.at + passed_ms * 1000 * speed(), times.at(-1));
  cursor.step = null;
  cursor.plays = cursor.at < times.at(-1);
  show();
  frames.slice(before + 1, placeAt(cursor.at) + 1).slice(-8).forEach(sendDots);
}

function showPlayer() {
  fill(byId("play"), cursor.plays ? about.is_live ? "Freeze" : "Pause" : about.is_live ? "Go live" : "Play");
  byId("back").hidden = byId("forth").hidden = about.is_live && cursor.plays;
  Object.assign(byId("time"), { min: times[0], max: times.at(-1), value: cursor.at });
  byId("time").setAttribute("aria-valuetext", moment(cursor.at));
  fill(byId("clock"), about.is_live && cursor.plays ? "● live" : `${(cursor.at / 1e6).toFixed(cursor.step ? 6 : 2)} s`);
}

function listenToPlayer() {
  const stepBy = (by) => {
    cursor.plays = false;
    step(by);
  };
  const play = () => {
    if (cursor.plays || (!about.is_live && cursor.at < times.at(-1))) cursor.plays = !cursor.plays;
    else goTo(about.is_live ? Infinity : 0, true);
    show();
  };
  byId("back").addEventListener("click", () => stepBy(-1));
  byId("forth").addEventListener("click", () => stepBy(1));
  byId("play").addEventListener("click", play);
  byId("time").addEventListener("input", ({ target }) => goTo(Number(target.value)));
  document.addEventListener("keydown", (event) => {
    if (menu.open || event.altKey || event.ctrlKey || event.metaKey || event.target.matches("#say input")) return;
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (by) stepBy(by);
    else if (event.key === " " && !event.target.matches("button, #quiet")) play();
    else return;
    event.preventDefault();
  });
  // Space presses a button that has the keyboard's focus. A clicked control gives up the focus, so that Space plays and pauses.
  document.addEventListener("click", ({ target, detail }) => { if (detail > 0) target.closest("button")?.blur(); }, { capture: true });
  byId("quiet").addEventListener("click", ({ target, pointerType }) => { if (pointerType) target.blur(); });
  let before = performance.now();
  setInterval(() => {
    const now = performance.now();
    if (!document.hidden) tick(now - before);
    before = now;
  }, TICK_MS);
}
