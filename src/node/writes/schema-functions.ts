/**
 * Keeps a node's JavaScript functions out of the schema. No writer has them, so other writes that
 * call one fail by themselves. But SQLite looks up a function in a view, trigger or DEFAULT only when
 * that is used. Such a definition is therefore refused before it enters the log, with SQLite's error.
 */
import type { ReadFunctions } from '../../../wasm/engine.ts';
import { foldCase } from '../../sql/names.ts';
import { endOfStatement } from '../../sql/statements.ts';
import { skipBlank, Tokens } from '../../sql/tokenizer.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, SQL_TEXT } from '../../wire/bytes.ts';
import { FIRST_MODULE_CODE, isStep } from '../../wire/operation.ts';
import { readOperation } from '../../wire/operation-reader.ts';
import { decodeStep } from '../../wire/transaction-steps.ts';
import type { NodeService, WriteRequest } from '../contract.ts';
import { explain } from '../reports/explain.ts';
import { operationBytes } from './encode-command.ts';

const DDL = /\b(create|alter)\b/i;
/**
 * Tokens after which `name(` is a call, and not a table, a type or a common table expression. A
 * comma or ON may also precede a table.
 */
const BEFORE_CALL =
  /^(\W+|select|distinct|all|where|on|and|or|not|case|when|then|else|by|having|is|like|glob|regexp|match|between|escape|limit|offset)$/i;

/** Wraps `write` of a service. */
export function refusingFunctions(
  write: NodeService['write'],
  functions: ReadFunctions,
): NodeService['write'] {
  const names = new Set(Object.keys(functions).map(foldCase));
  return (request, done) => {
    const name = textsOf(request)
      .map((sql) => callInDefinition(sql, names))
      .find((found) => found !== null);
    if (name === undefined) return write(request, done);
    const error = new QuorliteError('SQL_ERROR', `no such function: ${name}`, {
      sqliteCode: 'SQLITE_ERROR',
      sqliteErrno: 1,
    });
    done({ ok: false, index: 0, error: explain(undefined, error) });
    return () => {};
  };
}

/** The first of `names` that a CREATE or ALTER in `script` calls, or null. */
function callInDefinition(script: string, names: ReadonlySet<string>): string | null {
  for (let from = 0; from < script.length;) {
    const tokens = new Tokens(script, skipBlank(script, from, true));
    from = endOfStatement(script, from);
    if (!tokens.take('CREATE') && !tokens.take('ALTER')) continue;
    // SQLite checks an index itself.
    if (tokens.take('INDEX') || tokens.take('UNIQUE')) continue;
    for (let before = 'create'; tokens.at < from && tokens.token !== '';) {
      const { token } = tokens;
      const name = tokens.name();
      const mayCall = before !== '.' && BEFORE_CALL.test(before) && tokens.token === '(';
      if (mayCall && names.has(foldCase(name)) && !isTableExpression(script, tokens.at))
        return name;
      before = token;
    }
  }
  return null;
}

/** Whether the parenthesis at `at` lists the columns of a common table expression. */
function isTableExpression(sql: string, at: number): boolean {
  const tokens = new Tokens(sql, at + 1);
  while (tokens.token !== '' && tokens.token !== ')' && tokens.token !== '(') tokens.next();
  return tokens.take(')', 'AS') && /^(\(|not|materialized)$/i.test(tokens.token);
}

/** The SQL strings of a write that may contain DDL. */
function textsOf({ operation, code }: WriteRequest): string[] {
  if (code >= FIRST_MODULE_CODE) return [];
  const found: string[] = [];
  try {
    const bytes = operationBytes(operation);
    if (!isStep(code)) readOperation(new SqlReader(bytes, found));
    else new SqlReader(decodeStep(bytes).statement ?? new Uint8Array(1), found).text(SQL_TEXT);
  } catch {
    // The write path reports a malformed operation.
  }
  return found;
}

class SqlReader extends ByteReader {
  readonly #found: string[];

  constructor(bytes: Uint8Array, found: string[]) {
    super(bytes);
    this.#found = found;
  }

  override text(label?: string): string {
    const text = super.text(label);
    if (label === SQL_TEXT && DDL.test(text)) this.#found.push(text);
    return text;
  }
}
