// What a page has around its charts: elements, the tip, and light or dark. The page says how it is drawn, in `draw()`.

const byId = (id) => document.getElementById(id);
const tip = byId("tip");

function element(name, attributes, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(attributes ?? {})) {
    if (key === "class") made.className = value; else made.setAttribute(key, value);
  }
  made.append(...children);
  return made;
}

// A browser would break `s3->s1` after its hyphen.
const unbrokenLinks = (text) => text.split(/([^\s,]{1,20}->[^\s,]{1,20})/).map((part, place) => place % 2 ? element("span", { class: "unbroken" }, part) : part);

function showTip(event, lines) {
  tip.hidden = !lines;
  if (!lines) return;
  tip.replaceChildren(...lines.map((line) => element("div", {}, line)));
  const { width, height } = tip.getBoundingClientRect();
  tip.style.left = `${Math.max(4, Math.min(event.clientX + 16, window.innerWidth - width - 8))}px`;
  tip.style.top = `${event.clientY + 18 + height > window.innerHeight ? event.clientY - height - 12 : event.clientY + 18}px`;
}

// Zooms the charts to a span that is dragged with the mouse or a finger, and then calls `zoomed`. `clicked` gets the time of a click.
function listenToDrags(zoomed, clicked) {
  const stack = byId("stack"), span = byId("chosen-span");
  const placeOf = (event) => event.clientX - stack.getBoundingClientRect().left;
  let start = null;
  const endsOf = (event) => [start, Math.min(Math.max(placeOf(event), GUTTER), right())].sort((a, b) => a - b);
  const end = () => { [start, span.hidden] = [null, true]; };
  stack.addEventListener("pointerdown", (event) => { start = event.button === 0 && inPlot(placeOf(event)) ? placeOf(event) : null; });
  stack.addEventListener("pointermove", (event) => {
    if (start === null) return;
    const [from, to] = endsOf(event);
    span.hidden = false;
    Object.assign(span.style, { left: `${from}px`, width: `${to - from}px` });
  });
  window.addEventListener("pointercancel", end);
  window.addEventListener("pointerup", (event) => {
    if (start === null) return;
    const [from, to] = endsOf(event);
    end();
    if (to - from < 4) return clicked?.(timeAt(from));
    zoom(timeAt(from), timeAt(to));
    zoomed();
  });
}

// The system's choice, until another is made here.
function listenToTheme() {
  const button = byId("theme"), root = document.documentElement, system = matchMedia("(prefers-color-scheme: dark)");
  const dark = () => root.dataset.theme ? root.dataset.theme === "dark" : system.matches;
  const show = () => { button.textContent = dark() ? "☀ light" : "☾ dark"; };
  const change = () => { show(); draw(); };
  button.addEventListener("click", () => {
    root.dataset.theme = dark() ? "light" : "dark";
    change();
  });
  system.addEventListener("change", change);
  show();
}
