/** Lets an array fill any kind of parameter, as it does in D1 and libSQL. */
import { Tokens } from '../../../sql/tokenizer.ts';
import { badRequest } from '../../../util/error.ts';

const MAY_HAVE_NAMES = /[:@$#]|\?\d/;
const NUMBERED = /^[?$]\d+$/;

/**
 * Replaces each parameter by `?N` with the number that SQLite gives it, if the statement has named parameters or mixes
 * `?` with numbered ones. A node would reject an array for those.
 *
 * For a node, `$2` takes the second value. For D1 and libSQL it is a name, which is numbered in order of appearance. Without a
 * `dialect`, this throws `BAD_REQUEST` if the two rules disagree.
 */
export function withPositions(sql: string, dialect?: 'd1' | 'quorlite'): string {
  if (!MAY_HAVE_NAMES.test(sql)) return sql;
  const found: { readonly at: number; readonly token: string }[] = [];
  for (const tokens = new Tokens(sql); tokens.token !== ''; tokens.next())
    if (tokens.kind === 'parameter') found.push({ at: tokens.at, token: tokens.token });
  if (found.every(({ token }) => token === '?')) return sql;
  const numbered = dialect === 'd1' ? /^\?\d+$/ : NUMBERED;
  const isNumbered = found.every(({ token }) => numbered.test(token));
  if (isNumbered && dialect !== undefined) return sql;
  const numbers = new Map<string, number>();
  let [text, copied, largest] = ['', 0, 0];
  for (const { at, token } of found) {
    const isExplicit = token[0] === '?' && token !== '?';
    const number = isExplicit ? Number(token.slice(1)) : (numbers.get(token) ?? largest + 1);
    if (isNumbered && number !== Number(token.slice(1))) throw ambiguous(token, number);
    if (token !== '?') numbers.set(token, number);
    largest = Math.max(largest, number);
    text += `${sql.slice(copied, at)}?${number}`;
    copied = at + token.length;
  }
  return isNumbered ? sql : text + sql.slice(copied);
}

function ambiguous(token: string, position: number): Error {
  const number = token.slice(1);
  return badRequest(
    `${token} is ambiguous, so the statement was not run: write ?${number} for value ${number}, or ?${position} for the value that SQLite would bind`,
  );
}
