/** For tests in which a timeout must expire, but only after other steps have succeeded within it. */

const MAX_TIMEOUT_MS = 16_000;

/**
 * Runs `attempt` with a short timeout, and doubles the timeout while the result shows that it expired too early. Returns the
 * last result, which the caller asserts on.
 */
export async function withShortTimeout<T>(
  firstMs: number,
  attempt: (timeoutMs: number) => Promise<T>,
  isTooEarly: (result: T) => boolean,
): Promise<T> {
  for (let timeoutMs = firstMs; ; timeoutMs *= 2) {
    const result = await attempt(timeoutMs);
    if (!isTooEarly(result) || 2 * timeoutMs > MAX_TIMEOUT_MS) return result;
  }
}
