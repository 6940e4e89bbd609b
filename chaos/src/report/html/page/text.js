// Everything that is not drawn. All text of the run becomes text nodes, never markup.

function showHeader() {
  // An expected violation counts as a pass, but the system still broke its guarantees.
  const tones = { pass: data.damage.length > 0 ? "bad" : "good", violated: "bad", "could-not-run": "bad" };
  byId("verdict").textContent = data.word;
  byId("verdict").classList.add(tones[data.verdict] ?? "doubt");
  byId("damage").append(...data.damage.map(({ lines: [headline, ...details], example }) =>
    element("div", { class: "damage" }, element("h2", {}, headline), ...details.map((line) => element("p", {}, line)),
      ...(example ? [element("p", { class: "faint" }, `example: ${example}`)] : []))));
  if (data.damage.length > 0 && data.verdict === "pass") {
    byId("damage").append(element("p", { class: "faint" }, "The plan expects this violation, so the exit code is 0."));
  }
  byId("overrides").hidden = !data.overrides;
  byId("overrides").textContent = data.overrides;
  if (data.parent) byId("parent").append(element("a", { href: data.parent[1] }, `← ${data.parent[0]}`));
  byId("plan").textContent = data.plan;
  byId("facts").textContent = data.facts.join(" · ");
  byId("reasons").append(...data.reasons.map((reason) => element("li", {}, reason)));
  const [listed, ...gaps] = data.gaps;
  if (listed) byId("gaps").append(listed, element("ul", {}, ...gaps.map((gap) => element("li", {}, gap))));
  if (data.machine) byId("gaps").append(element("p", {}, data.machine));
  byId("cards").append(...cards().map(([value, name, tone]) =>
    element("div", { class: "card" }, element("b", { class: tone ?? "" }, value), element("span", {}, name))));
}

function cards() {
  const { sent, acked, unknown, failed, refused = 0, probe_acked = 0, reads, latency, longest_gap_us, longest_gap_at_us } = data.traffic;
  const shown = [];
  // Acknowledgements are good news only in a run that kept its guarantees.
  const isClean = data.verdict === "pass" && data.damage.length === 0 && acked + refused === sent;
  if (sent > 0) shown.push([whole(acked), `of ${whole(sent)} ${data.writes} ${data.traffic.counts_commands ? "succeeded" : "acknowledged"}`, isClean ? "good" : ""]);
  if (probe_acked > 0) shown.push([`+ ${whole(probe_acked)}`, `acknowledged ${probe_acked === 1 ? "write" : "writes"} of the probe`]);
  if (refused > 0) shown.push([whole(refused), "refused, as the workload intends"]);
  if (failed > refused) shown.push([whole(failed - refused), "failed"]);
  if (unknown > 0) shown.push([whole(unknown), "unknown outcome", "doubt"]);
  if (reads > 0) shown.push([whole(reads), "reads"]);
  if (latency) {
    const measured = sent > 0 ? data.writes : "reads";
    for (const rank of ["p50", "p95", "p99", "max"]) shown.push([time(latency[`${rank}_us`]), `${rank} latency of ${measured}`]);
  }
  if (longest_gap_us !== null) shown.push([time(longest_gap_us), `longest outage, at ${moment(longest_gap_at_us)} (not counting excused outages)`]);
  return shown;
}

function showViolations() {
  if (data.violations.length === 0) return;
  byId("violations").hidden = false;
  for (const { heading, violations, more } of data.damage) {
    byId("violations").append(element("div", { class: "group" }, element("h3", { class: "bad" }, `violated check: ${heading}`), ...violations.map(violation),
      ...(more ? [element("p", { class: "faint" }, more)] : [])));
  }
}

function violation(place) {
  const { message, lines, drawn, at_us } = data.violations[place];
  const [first, ...others] = message;
  const made = element("div", { class: "violation" },
    element("p", {}, element("span", { class: "number" }, String(place + 1)), first), ...others.map((line) => element("p", {}, line)),
    ...lines.map((line) => element("p", { class: "detail" }, line)));
  if (drawn.length > 0) made.append(element("pre", {}, drawn.join("\n")));
  if (at_us !== null && timeline) {
    const show = element("button", { type: "button" }, `zoom to ${moment(at_us)}`);
    show.addEventListener("click", () => {
      zoom(at_us - 1e6, at_us + 1e6);
      draw();
      byId("charts").scrollIntoView({ block: "start" });
    });
    made.prepend(show);
  }
  return made;
}

function showPlan() {
  if (data.plan_lines.length === 0) return;
  byId("plan-text").hidden = false;
  byId("plan-text").querySelector("ol").append(...data.plan_lines.map((line) => element("li", {}, line)));
}

function showTables() {
  const section = (sheet) => {
    const side = (column) => sheet.right.includes(column) ? "right" : "";
    const head = element("tr", {}, ...sheet.header.map((name, column) => element("th", { class: side(column) }, name)));
    const rows = sheet.rows.map((row) => element("tr", {}, ...row.map((entry, column) =>
      element("td", { class: `${side(column)} ${entry.tone}`, "data-name": sheet.header[column] }, ...unbrokenLinks(entry.text)))));
    return element("section", {}, element("h2", {}, sheet.title), element("div", { class: sheet.header.length > 4 ? "scroll series" : "scroll" },
      element("table", {}, element("thead", {}, head), element("tbody", {}, ...rows))));
  };
  byId("tables").append(...data.sheets.map(section));
  const [conclusions, events] = data.explanation ?? [];
  if (conclusions?.length > 0) {
    byId("explanation").append(element("section", {}, element("h2", {}, "What the failure needs"),
      element("ul", { class: "remarks" }, ...conclusions.map((text) => element("li", {}, text)))));
  }
  if (events?.rows.length > 0) byId("explanation").append(section(events));
  byId("again").append(element("div", {}, "reproduce: ", element("code", {}, data.command)));
  if (data.run_dir) byId("again").append(element("div", {}, "run directory: ", element("code", {}, data.run_dir)));
}
