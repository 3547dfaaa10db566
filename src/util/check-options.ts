/** The check of option names that all public calls share. */
import { badRequest, type QuorliteError } from './error.ts';

/**
 * Throws `BAD_REQUEST` unless `options` is absent, or an object whose defined properties are all among `names`. Every public
 * call checks its options before it has any effect.
 */
export function checkOptions(what: string, options: unknown, names: readonly string[]): void {
  if (options === undefined) return;
  if (typeof options !== 'object') throw refusedOption(what, names, 'pass an object');
  for (const name in options) {
    if (names.includes(name)) continue;
    const value: unknown = options[name as never];
    // An `AbortController` is a valid `{ signal }`.
    const isMethod = typeof value === 'function' && !Object.hasOwn(options, name);
    if (value === undefined || isMethod) continue;
    throw refusedOption(what, names, `remove the option '${name}', or correct its name`);
  }
}

function refusedOption(what: string, names: readonly string[], remedy: string): QuorliteError {
  const accepted = names.length > 0 ? `only the options { ${names.join(', ')} }` : 'no options';
  return badRequest(`${what} accepts ${accepted}: ${remedy}`, 'nothing was applied');
}
