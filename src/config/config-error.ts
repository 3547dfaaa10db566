/** Builds configuration errors that name the key, the problem and the value's origin. */
import { QuorliteError } from '../util/error.ts';

/**
 * The origin of each key's value, such as `flag --sync`, `environment QUORLITE_SYNC` or
 * `quorlite.toml:12`.
 */
export type Origins = { readonly [key: string]: string };

export function configError(
  key: string,
  problem: string,
  options: { readonly origins?: Origins | undefined; readonly hint?: string | undefined } = {},
): QuorliteError {
  const member = /^\.\w+/.exec(problem)?.[0] ?? '';
  const origin = options.origins?.[key + member] ?? options.origins?.[key];
  const from = origin === undefined ? '' : ` (from ${origin})`;
  // A problem that starts with a dot names a table member: `limits.maxNesting must …`.
  const subject = problem.startsWith('.') ? key : `${key} `;
  return new QuorliteError('CONFIG_INVALID', `${subject}${problem}${from}`, { hint: options.hint });
}
