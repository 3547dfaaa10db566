/** Records a history of register operations for Porcupine while processes are killed and paused. */
import type { NodeProcess } from '../../support/process-cluster.ts';

/** One call, as `porcupine/main.go` reads it. */
export interface Operation {
  readonly Key: number;
  readonly Kind: 'read' | 'write' | 'swap';
  /** Microseconds on one clock. `Returned` is -1 if the outcome is unknown. */
  readonly Called: number;
  readonly Returned: number;
  /** The value read or written. */
  readonly Value: number;
  /** The value that a swap expects. */
  readonly From: number;
  readonly Swapped: boolean;
}

const KEYS = 4;
const CLIENTS = 8;
const CALL_MS = 4_000;

export const SCHEMA = `CREATE TABLE registers (key INTEGER PRIMARY KEY, value INTEGER NOT NULL);
  INSERT INTO registers VALUES ${Array.from({ length: KEYS }, (_, key) => `(${key}, 0)`)}`;

/**
 * Runs clients against all nodes until `isOver`. Omits writes with an unknown outcome whose value
 * was never observed, and the failed swaps that they might explain.
 */
export async function recordHistory(
  nodes: readonly NodeProcess[],
  isOver: () => boolean,
): Promise<Operation[]> {
  const history: Operation[] = [];
  const seen = new Array<number>(KEYS).fill(0);
  let values = 0;
  const client = async (): Promise<void> => {
    while (!isOver()) {
      const key = any(KEYS);
      const kind = (['read', 'read', 'write', 'swap'] as const)[any(4)]!;
      const value = kind === 'read' ? 0 : ++values;
      const from = seen[key]!;
      const called = now();
      const answer = await call(nodes[any(nodes.length)]!.url, kind, key, value, from);
      if (answer === 'refused') {
        await pause();
        continue;
      }
      const isKnown = answer !== 'unknown';
      if (kind === 'read') {
        if (!isKnown) continue;
        seen[key] = answer;
      }
      history.push({
        Key: key,
        Kind: kind,
        Called: called,
        Returned: isKnown ? now() : -1,
        Value: kind === 'read' ? seen[key]! : value,
        From: from,
        Swapped: kind === 'swap' && answer === 1,
      });
      if (!isKnown) await pause();
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, client));
  const known = new Set(history.flatMap(valuesSeen));
  return history.filter(({ Kind, Returned, Value, Swapped }) =>
    Returned < 0 ? known.has(Value) : Kind !== 'swap' || Swapped,
  );
}

function valuesSeen({ Kind, Value, Swapped, From }: Operation): number[] {
  if (Kind === 'read') return [Value];
  return Swapped ? [From] : [];
}

/**
 * Returns the value read or the number of changed rows, or reports that the call had no effect or
 * an unknown outcome.
 */
async function call(
  url: string,
  kind: Operation['Kind'],
  key: number,
  value: number,
  from: number,
): Promise<number | 'refused' | 'unknown'> {
  const statements = {
    read: ['query', 'SELECT value FROM registers WHERE key = ?', [key]],
    write: ['execute', 'UPDATE registers SET value = ? WHERE key = ?', [value, key]],
    swap: [
      'execute',
      'UPDATE registers SET value = ? WHERE key = ? AND value = ?',
      [value, key, from],
    ],
  } as const;
  const [route, sql, params] = statements[kind];
  try {
    const answer = await fetch(`${url}/v1/${route}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ sql, params }),
      signal: AbortSignal.timeout(CALL_MS),
    });
    const body = (await answer.json()) as {
      readonly rows: readonly (readonly number[])[];
      readonly rowsAffected?: number;
      readonly outcome?: string;
    };
    if (answer.ok) return body.rowsAffected ?? body.rows[0]![0]!;
    return body.outcome === 'not-applied' ? 'refused' : 'unknown';
  } catch {
    return 'unknown';
  }
}

function any(count: number): number {
  return Math.floor(Math.random() * count);
}

/** The clock of a history. */
export function now(): number {
  return Math.round(performance.now() * 1000);
}

function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 10));
}
