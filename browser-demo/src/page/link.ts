/** Shareable links: a run's seed and inputs, deflated, in the URL fragment. */
import { fromBase64any, toBase64url } from '@exodus/bytes/base64.js';
import type { Run } from '../sim/protocol.ts';

/** In characters. A longer run is shared as a file. */
export const LONGEST_LINK = 16_384;
/** Recording limit, in virtual ms. */
export const LONGEST_RUN_MS = 3_600_000;
export const OTHER_VERSION = 'it was created by another version';
const PREFIX = '#run=';

export interface LinkedRun {
  readonly run: Run;
  readonly at: number;
}

/** Returns the URL fragment. */
export async function writeLink(linked: LinkedRun): Promise<string> {
  const { run, at } = linked;
  const text = JSON.stringify({ v: 1, s: run.seed, i: run.inputs, t: Math.floor(at) });
  const stream = new Blob([text]).stream().pipeThrough(new CompressionStream('deflate-raw'));
  const bytes = new Uint8Array(await new Response(stream).arrayBuffer());
  return PREFIX + toBase64url(bytes);
}

/** Returns null if the fragment has no run. Throws if the run is malformed. */
export async function readLink(hash: string): Promise<LinkedRun | null> {
  if (!hash.startsWith(PREFIX)) return null;
  const bytes = fromBase64any(hash.slice(PREFIX.length));
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream('deflate-raw'));
  return parseRun(await new Response(stream).text());
}

/** Parses the JSON of a run file or link. */
export function parseRun(text: string): LinkedRun {
  const { v, s, i, t } = JSON.parse(text) as { v: number; s: unknown; i: unknown; t: unknown };
  if (v !== 1 || !Array.isArray(i)) throw new Error(OTHER_VERSION);
  const timed = i.filter((one) => Number.isFinite(one?.at) && typeof one?.input?.type === 'string');
  return { run: { seed: String(s), inputs: timed }, at: Math.min(Number(t) || 0, LONGEST_RUN_MS) };
}
