/** Reads the settings that the calling thread and its worker share. */
import { QuorliteError } from '../../util/error.ts';
import type { Environment } from '../names.ts';
import type { Settings } from './protocol.ts';

const DEFAULT_TIMEOUT_MS = 30_000;
const MAX_TIMEOUT_MS = 86_400_000;

/** Throws `CONFIG_INVALID`. */
export function readSettings(
  env: Environment,
  root: string,
  directory: string = process.cwd(),
): Settings {
  const text = env['QUORLITE_TIMEOUT_MS'] || `${DEFAULT_TIMEOUT_MS}`;
  const timeoutMs = Number(text);
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > MAX_TIMEOUT_MS) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `QUORLITE_TIMEOUT_MS must be a number of milliseconds from 1 to ${MAX_TIMEOUT_MS}, not ${JSON.stringify(text)}`,
    );
  }
  return { env, root, directory, timeoutMs };
}
