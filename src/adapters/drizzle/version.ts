/**
 * Reports a driver that does not match the installed drizzle-orm. The drivers use namespace imports for the exports that
 * only their version has, because a missing named import fails before any code runs.
 */
import { npmVersion } from 'drizzle-orm/version';
import { QuorliteError } from '../../wire/error.ts';

/** Throws `NOT_SUPPORTED` if `exported`, which the driver at `path` needs, is missing. */
export function requireDrizzleExport(exported: unknown, path: string): void {
  if (exported !== undefined) return;
  throw new QuorliteError('NOT_SUPPORTED', `${path} does not support drizzle-orm ${npmVersion}`, {
    hint: "import from 'quorlite/drizzle' with drizzle-orm 0.44.4 to 0.45, and from 'quorlite/drizzle/v1' with 1.0.0-rc.6 or later",
  });
}
