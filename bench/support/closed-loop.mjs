/** Closed-loop load generator: each caller waits for a response before its next call. */

/** Each caller calls once, then repeats while `shouldContinue(now)`. Returns the latency of each call, in ms. */
export async function latenciesOf(concurrency, call, shouldContinue) {
  const latencies = [];
  async function caller() {
    let from = performance.now();
    do {
      await call();
      const now = performance.now();
      latencies.push(now - from);
      from = now;
    } while (shouldContinue(from));
  }
  await Promise.all(Array.from({ length: concurrency }, caller));
  return latencies;
}

/** Returns the calls per second of `latenciesOf`, and its percentiles. */
export async function closedLoop(concurrency, call, shouldContinue) {
  const started = performance.now();
  const latencies = await latenciesOf(concurrency, call, shouldContinue);
  const rate = (latencies.length / (performance.now() - started)) * 1000;
  const sorted = Float64Array.from(latencies).sort();
  const [p50, p99] = [0.5, 0.99].map((part) => sorted[Math.floor(sorted.length * part)]);
  return { rate, p50, p99, max: sorted.at(-1) };
}

export function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}
