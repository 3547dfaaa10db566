/** Command-line usage errors, which exit with code 2. */
import type { Flags } from './command.ts';

/** Thrown for invalid arguments. `hint` shows the correct usage. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly hint: string | undefined;

  constructor(message: string, hint?: string) {
    super(message);
    this.hint = hint;
  }
}

/** Throws `UsageError` if one of `names` is given, although it has no effect `when`, such as "with --from". */
export function refuseFlags(flags: Flags, names: readonly string[], when: string): void {
  const given = names.find((name) => flags.text(name) !== undefined);
  if (given !== undefined) throw new UsageError(`--${given} has no effect ${when}`, 'remove it');
}

/** Quotes a word if necessary, so that it can be pasted into a shell. */
export function quoted(word: string): string {
  return /^[\w./\\:~-]+$/.test(word) ? word : `"${word}"`;
}

/** Quotes an argument of a command that is printed for pasting into a POSIX shell. */
export function shellWord(word: string): string {
  return /^[\w./:,=@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Runs a validation that the API shares, and reports its failure as a `UsageError`. */
export function asUsage<T>(check: () => T): T {
  try {
    return check();
  } catch (error) {
    const { message, hint } = error as UsageError;
    throw new UsageError(message, hint);
  }
}
