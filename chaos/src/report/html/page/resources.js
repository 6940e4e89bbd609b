// The servers' use of resources: a chart for each resource, with a line for each uptime of a server.

// In the order of the values of a sample.
const RESOURCES = [
  { id: "memory", name: "Memory", isInBytes: true },
  { id: "open-files", name: "Open files" },
  { id: "threads", name: "Threads" },
  { id: "disk", name: "Disk space", isInBytes: true },
];

// The unit in which amounts up to `highest` are shown: its size and its suffix.
function unitOf(resource, highest) {
  if (!resource.isInBytes) return [1, ""];
  return [[2 ** 30, " GiB"], [2 ** 20, " MiB"], [2 ** 10, " KiB"]].find(([size]) => highest >= 4 * size) ?? [1, " B"];
}

function drawResource(context, height, resource, lines) {
  let highest = 1;
  for (const { at, amounts } of lines) {
    if (at[0] > view.to || at.at(-1) < view.from) continue;
    const visible = amounts.slice(Math.max(lowerBound(at, view.from) - 1, 0), lowerBound(at, view.to) + 1);
    highest = Math.max(highest, ...visible);
  }
  const [size, suffix] = unitOf(resource, highest), step = Math.max(nice(highest / size / 3), 1);
  const top = Math.ceil(highest / size / step) * step, bottom = height - 24;
  const y = (amount) => bottom - amount / size / top * (bottom - 10);
  for (let mark = 0; mark <= top; mark += step) gridLine(context, whole(mark) + suffix, y(mark * size));
  clipped(context, height, () => {
    context.lineWidth = 1.5;
    for (const { place, at, amounts } of lines) {
      context.strokeStyle = context.fillStyle = serverColour(place + 1);
      context.beginPath();
      amounts.forEach((amount, index) => context.lineTo(xOf(at[index]), y(amount)));
      context.stroke();
      // A dot marks the start of an uptime, which may have only one sample.
      context.fillRect(xOf(at[0]) - 2, y(amounts[0]) - 2, 4, 4);
    }
  });
  drawTimes(context, height - 9);
  return { lines: lines.length, highest };
}

function tipOfResource(x, resource, lines) {
  const now = timeAt(x), running = lines.filter(({ at }) => at[0] <= now && now <= at.at(-1));
  const rows = running.sort((a, b) => a.place - b.place).map(({ place, at, amounts }) => {
    const amount = amounts[lowerBound(at, now + 1) - 1], [size, suffix] = unitOf(resource, amount);
    return `${servers[place]}: ${whole(Math.round(amount / size * 10) / 10)}${suffix}`;
  });
  return [`${resource.name.toLowerCase()} at ${moment(now)}`, ...rows];
}

function addResources() {
  RESOURCES.forEach((resource, column) => {
    const lines = (timeline.resources ?? []).map(({ server, samples }) => {
      const known = samples.filter(([, usage]) => usage[column] !== null);
      return { place: servers.indexOf(server), at: known.map(([at]) => at), amounts: known.map(([, usage]) => usage[column]) };
    }).filter(({ place, at }) => place >= 0 && at.length > 0);
    if (lines.length === 0) return;
    addChart({
      id: resource.id, name: resource.name, height: () => 110,
      draw: (context, height) => drawResource(context, height, resource, lines),
      tip: (x) => tipOfResource(x, resource, lines),
      key: () => servers.map((server, place) => key(server, serverColour(place + 1))),
    });
  });
}
