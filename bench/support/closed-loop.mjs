/** Closed-loop load generator: each caller waits for a response before its next call. */

/**
 * Each caller calls once, then repeats while `shouldContinue(now)`. Returns calls per second and
 * latencies in ms.
 */
export async function closedLoop(concurrency, call, shouldContinue) {
  const latencies = [];
  const started = performance.now();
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
  const rate = (latencies.length / (performance.now() - started)) * 1000;
  const sorted = Float64Array.from(latencies).sort();
  const [p50, p99] = [0.5, 0.99].map((part) => sorted[Math.floor(sorted.length * part)]);
  return { rate, p50, p99, max: sorted.at(-1) };
}

export function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}
