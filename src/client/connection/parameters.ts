/**
 * Binds arguments as SQLite does, by parameter number or name and in any mix of styles. A node accepts either an array
 * for `?` or an object for names, so the arguments are converted to one of those.
 */
import { Tokens } from '../../sql/tokenizer.ts';
import { QuorliteError } from '../../util/error.ts';
import { MAX_PARAMS } from '../../wire/json/values.ts';
import type { BoundValue, Params } from '../../wire/value.ts';

/** A statement with its arguments by position and by name. */
interface Unbound {
  readonly sql: string;
  readonly args: readonly BoundValue[];
  readonly named: readonly (readonly [name: string, value: BoundValue])[];
}

/** A statement in the form that a node accepts. */
export interface Bound {
  readonly sql: string;
  readonly params: Params<BoundValue>;
}

export interface Parameters {
  /** By position, as `sqlite3_bind_parameter_name` returns them. */
  readonly names: readonly (string | null)[];
  /** The end offset and number of each anonymous `?`. */
  readonly plain: readonly (readonly [end: number, number: number])[];
}

const MAY_HAVE_NAMES = /[:@$#]|\?\d/;

export function parametersOf(sql: string): Parameters {
  const names: (string | null)[] = [];
  const plain: [number, number][] = [];
  if (!sql.includes('?') && !MAY_HAVE_NAMES.test(sql)) return { names, plain };
  const seen = new Set<string>();
  for (const tokens = new Tokens(sql); tokens.token !== ''; tokens.next()) {
    if (tokens.kind !== 'parameter') continue;
    const name = tokens.token;
    if (name === '?') {
      plain.push([tokens.at + 1, names.push(null)]);
    } else if (name[0] === '?') {
      const number = Number(name.slice(1));
      if (number >= 1 && number <= MAX_PARAMS) names[number - 1] ??= name;
    } else if (seen.size < seen.add(name).size) {
      names.push(name);
    }
  }
  return { names: Array.from(names, (name) => name ?? null), plain };
}

/** Throws `ARGS_INVALID` if arguments and parameters do not match. */
export function bind({ sql, args, named }: Unbound): Bound {
  if (named.length === 0 && (args.length === 0 || !MAY_HAVE_NAMES.test(sql))) {
    return { sql, params: args };
  }
  const { names, plain } = parametersOf(sql);
  if (named.length === 0 && names.every((name) => name === null)) return { sql, params: args };
  const values = valuesFor(names, args, named);
  // Among named parameters, each `?` becomes `?N`.
  const keys = [...names];
  let numbered = '';
  let from = 0;
  for (const [end, number] of plain) {
    keys[number - 1] = `?${number}`;
    numbered += sql.slice(from, end) + number;
    from = end;
  }
  const params: { [name: string]: BoundValue } = {};
  keys.forEach((key, i) => {
    if (key === null) return;
    if (values[i] === undefined) throw invalid(`no value is given for parameter ${key}`);
    params[key] = values[i];
  });
  return { sql: numbered + sql.slice(from), params };
}

/**
 * Returns values by position. A named argument may omit its prefix, and overrides a positional one.
 */
function valuesFor(
  names: Parameters['names'],
  args: Unbound['args'],
  named: Unbound['named'],
): BoundValue[] {
  if (args.length > names.length) {
    throw invalid(`the statement has ${names.length} parameters, ${args.length} given`);
  }
  const values = [...args];
  const positions = new Map(names.map((name, i) => [name, i]));
  for (const [name, value] of named) {
    const found = ['', ':', '@', '$', '?'].flatMap((sign) => positions.get(sign + name) ?? []);
    if (found.length === 0) throw invalid(`the statement has no parameter named ${name}`);
    for (const position of found) values[position] = value;
  }
  return values;
}

function invalid(message: string): Error {
  return new QuorliteError('BAD_REQUEST', message.slice(0, 200), { sqliteCode: 'ARGS_INVALID' });
}
