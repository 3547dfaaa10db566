/** Refuses a transaction of a script that is larger than a log entry (`ENTRY_TOO_LARGE`), before it is sent. */
import { SETTINGS } from '../../state-machine/settings.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Shell } from './runner.ts';

/** Room for what stands in an entry beside the text. */
const FRAME_BYTES = 2048;

/**
 * Throws `ENTRY_TOO_LARGE` for a batch that the cluster would refuse. Large ones may outlast a connection, and a refusal of
 * what was sent twice leaves in doubt what became of the first one.
 */
export async function refuseTooLarge(
  { client, timeoutMs }: Shell,
  sql: string,
  signal: AbortSignal | undefined,
): Promise<void> {
  const bytes = Buffer.byteLength(sql) + FRAME_BYTES;
  if (bytes <= SETTINGS.entryBytes.min) return;
  // Who may write need not be allowed to ask this; the cluster refuses by itself, too.
  const { entryBytes = bytes } = await client.settings
    .get({ signal, timeoutMs })
    .catch(() => ({}) as { entryBytes?: number });
  if (bytes > entryBytes) throw entryTooLarge(bytes, entryBytes);
}

/** The error for it, before anything was sent. */
export function entryTooLarge(bytes: number, most: number): QuorliteError {
  const raise =
    most < SETTINGS.entryBytes.max
      ? `quorlite settings entryBytes=${SETTINGS.entryBytes.max} raises the limit; or `
      : '';
  return new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the transaction that begins here has ${bytes} bytes, but a log entry holds at most ${most} (cluster setting entryBytes); it was not applied`,
    {
      hint: `${raise}remove BEGIN, COMMIT and PRAGMA foreign_keys to apply each statement separately`,
    },
  );
}
