// What the page was given, with its columns of differences summed up again.

const data = JSON.parse(document.getElementById("data").textContent);
const timeline = data.timeline;

const OK = 0, UNKNOWN = 1, FAILED = 2;
const FATES = ["ok", "unknown", "failed"];
// The characters of the `damage` column, each with its colour's name and its caption. Later ones are drawn on top.
const DAMAGE = { l: ["lost", "lost"], s: ["stale", "stale"], d: ["duplicated", "duplicated"], x: ["anomaly", "other violation"] };

function summed(differences) {
  const sums = new Float64Array(differences.length);
  let sum = 0;
  differences.forEach((difference, place) => { sums[place] = sum += difference; });
  return sums;
}

function readOperations(columns) {
  const count = columns.said_us.length;
  const fate = new Uint8Array(count), read = new Uint8Array(count);
  for (let place = 0; place < count; place++) {
    const digit = columns.fates.charCodeAt(place) - 48;
    fate[place] = digit % 3;
    read[place] = digit >= 3 && digit < 6 ? 1 : 0;
  }
  const said = summed(columns.said_us);
  const latency = Float64Array.from(columns.latency_us);
  // When the answers came, for the throughput.
  const answered = said.map((at, place) => fate[place] === OK ? at + latency[place] : Infinity).sort();
  const damage = columns.damage ?? "", lost = said.map((at, place) => damage[place] === "l" ? at + latency[place] : Infinity).sort();
  return { count, said, latency, answered, damage, lost, fate, read, by: columns.by, via: columns.via, texts: columns.texts, rows: columns.rows };
}

const operations = timeline && readOperations(timeline.operations);
// A refusal that belongs to the workload is drawn as an answer.
const isRefused = (place) => timeline.operations.fates[place] === "6";
// The probe's first writes are recorded at time 0, without their latency.
const precedesRun = (place) => operations.said[place] === 0 && operations.latency[place] === 1;
const responseTime = (place) => precedesRun(place) ? "before the run" : `after ${time(operations.latency[place])}`;
const hasRefusals = timeline?.operations.fates.includes("6");
const damageKinds = Object.keys(DAMAGE).filter((kind) => operations?.damage.includes(kind));
const damageOf = (place) => DAMAGE[operations.damage[place]];
const chosen = timeline && timeline.chosen.map((steps) => ({ at: summed(steps.at_us), upto: summed(steps.upto) }));
const servers = timeline ? timeline.lanes.filter((lane) => lane.kind === "server").map((lane) => lane.node) : [];
