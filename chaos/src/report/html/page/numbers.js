// Numbers: how they are looked up, and how they are written.

// The first place whose value is not below.
function lowerBound(sorted, value) {
  let low = 0, high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] < value) low = middle + 1; else high = middle;
  }
  return low;
}

// What a replica had chosen at a time.
function chosenAt(steps, at) {
  const place = lowerBound(steps.at, at + 1) - 1;
  return place < 0 ? 0 : steps.upto[place];
}

// As the tables write lengths of time.
function time(us) {
  if (us < 1e3) return `${Math.round(us)} µs`;
  if (us < 1e5) return `${(us / 1e3).toFixed(1)} ms`;
  if (us < 1e6) return `${(us / 1e3).toFixed(0)} ms`;
  return `${(us / 1e6).toFixed(2)} s`;
}

const moment = (us) => `${(us / 1e6).toFixed(3)} s`;
const whole = (number) => number.toLocaleString("en-US");
