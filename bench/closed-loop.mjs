/** Callers that each wait for an answer before they ask again, and what they saw. */

/** Each caller calls once, then while `goesOn(now)`. Calls per second, and latencies in milliseconds. */
export async function closedLoop(outstanding, call, goesOn) {
  const latencies = [];
  const started = performance.now();
  async function caller() {
    let from = performance.now();
    do {
      await call();
      const now = performance.now();
      latencies.push(now - from);
      from = now;
    } while (goesOn(from));
  }
  await Promise.all(Array.from({ length: outstanding }, caller));
  const rate = (latencies.length / (performance.now() - started)) * 1000;
  const sorted = Float64Array.from(latencies).sort();
  const [p50, p99] = [0.5, 0.99].map((part) => sorted[Math.floor(sorted.length * part)]);
  return { rate, p50, p99, max: sorted.at(-1) };
}

/** Of an even number, the mean of the two in the middle. */
export function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}
