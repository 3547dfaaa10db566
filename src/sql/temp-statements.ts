/**
 * Recognises the statements that create and drop TEMP objects. Such an object lasts for one command, so code that splits
 * a script into commands must keep the statements that use it together.
 */
import { foldCase } from './names.ts';
import { skipBlank, Tokens } from './tokenizer.ts';

/** A CREATE or DROP statement. Names are unquoted and folded. */
interface ObjectChange {
  readonly creates: boolean;
  /** `table`, `view`, `trigger` or `index`. */
  readonly type: string;
  /** `temp` after CREATE TEMP; null if the statement names none. */
  readonly database: string | null;
  readonly name: string;
}

const VERB = /(?:create|drop)\b/iy;

function objectChangeOf(sql: string): ObjectChange | null {
  const start = skipBlank(sql, 0, true);
  VERB.lastIndex = start;
  if (!VERB.test(sql)) return null;
  const tokens = new Tokens(sql, start);
  const creates = foldCase(tokens.next()) === 'create';
  const isTemp = tokens.take('TEMP') || tokens.take('TEMPORARY');
  if (!tokens.take('UNIQUE')) tokens.take('VIRTUAL');
  const type = foldCase(tokens.next());
  if (!tokens.take('IF', 'EXISTS')) tokens.take('IF', 'NOT', 'EXISTS');
  const first = foldCase(tokens.name());
  if (tokens.take('.')) return { creates, type, database: first, name: foldCase(tokens.name()) };
  return { creates, type, database: isTemp ? 'temp' : null, name: first };
}

/** Whether a statement creates or drops an object that it names as TEMP. */
export function isAboutTemp(sql: string): boolean {
  return objectChangeOf(sql)?.database === 'temp';
}

/** The TEMP object that a statement creates, if any. */
export function tempCreatedBy(sql: string): { readonly name: string } | null {
  const change = objectChangeOf(sql);
  return change?.creates && change.database === 'temp' ? change : null;
}

/** Follows a script. An object that is renamed, or dropped together with its table, counts until the script ends. */
export class TempTracker {
  readonly #objects = new Set<string>();

  /** Whether a TEMP object may exist after the statements so far. */
  get hasObjects(): boolean {
    return this.#objects.size > 0;
  }

  /** Adds the next statement. */
  add(sql: string): void {
    const change = objectChangeOf(sql);
    if (change === null || change.type === 'index') return;
    const key = `${change.type} ${change.name}`;
    if (!change.creates && change.database !== 'main') this.#objects.delete(key);
    else if (change.creates && change.database === 'temp') this.#objects.add(key);
  }
}
