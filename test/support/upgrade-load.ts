/** A write load of unique rows that tracks the outcome of each. */
import type { Client } from '../../src/client/contract.ts';

/** One client that inserts row after row; `name` is in each of them. */
export interface Writer {
  readonly name: string;
  /** Rows that were acknowledged. */
  written: number;
  /** The longest that a row took, milliseconds. */
  longestMs: number;
  /** The first call that failed. */
  error: unknown;
}

/** Creates the table that the writers fill. */
export async function prepareLoad(client: Client): Promise<void> {
  await client.execute('CREATE TABLE written (writer TEXT, number INTEGER)');
}

/** Starts a writer for each client; the function that comes back ends them all. */
export function startLoad(
  clients: { readonly [name: string]: Client },
  pauseMs = 0,
): {
  readonly writers: readonly Writer[];
  stop(): Promise<void>;
} {
  let stopped = false;
  const writers: Writer[] = [];
  const loops = Object.entries(clients).map(async ([name, client]) => {
    const writer: Writer = { name, written: 0, longestMs: 0, error: null };
    writers.push(writer);
    while (!stopped && writer.error === null) {
      const begun = performance.now();
      try {
        await client.execute('INSERT INTO written VALUES (?, ?)', [name, writer.written + 1]);
        writer.written++;
      } catch (error) {
        writer.error = error;
      }
      writer.longestMs = Math.max(writer.longestMs, performance.now() - begun);
      if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  });
  return {
    writers,
    async stop() {
      stopped = true;
      await Promise.all(loops);
    },
  };
}
