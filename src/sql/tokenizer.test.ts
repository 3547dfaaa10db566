/** Compares the tokenizer and the statement splitter with the real engine, on seeded random text. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { engineUnderTest } from '../../test/support/engine.ts';
import { SqlError } from '../../wasm/engine.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import { endOfStatement, findEndOfStatement } from './statements.ts';
import { endOfToken, kindAt, skipBlank, Tokens, unquoted } from './tokenizer.ts';

const writer = engineUnderTest().openWriter(
  createMemoryPageStore({ maxBytes: 1024 * 1024 }),
  new CommandHost(),
  limits(),
);
writer.exec('CREATE TABLE t (a)');

const RUNS = { seed: 1, numRuns: 2500 };
const PIECES = [
  ...' \t\n\v\f\r\u00a0\u2028\ufeff\x01\x7f\'"`[]();,.+-*/%<>=!|&~^\\{?:@$#_019aefxXé🦊',
  ...['--', '/*', '*/', '::', '->', "''", '0x', '1e', '1.', '1e+', "x'", '$a', '$a(', ':a::'],
];
const noise = fc.array(fc.constantFrom(...PIECES), { maxLength: 8, size: 'max' }).map(joined);

function joined(pieces: readonly string[]): string {
  return pieces.join('');
}

/** The result of compiling, or SQLite's error. */
function attempt<T>(compile: () => T): T | SqlError {
  try {
    return compile();
  } catch (error) {
    if (error instanceof SqlError) return error;
    throw error;
  }
}

test('finds the token that SQLite quotes in a syntax error', async () => {
  // Only a semicolon can follow, so SQLite's error names the first token after it.
  const prefix = 'DROP TABLE t/**/';
  const kinds = new Set<string>();
  const property = fc.property(noise, (text) => {
    // The space at the end avoids the documented difference for a final comment opener.
    const sql = `${prefix}${text} `;
    const start = skipBlank(sql, prefix.length);
    if (sql[start] === '.') fc.pre(kindAt(sql, start) === 'number');
    const error = attempt(() => writer.prepareNext(sql, 0).statement!.finalize());
    if (start === sql.length || sql[start] === ';') {
      expect(error).toBeUndefined();
      return;
    }
    const token = sql.slice(start, endOfToken(sql, start));
    const messages = [`near "${token}": syntax error`, `unrecognized token: "${token}"`];
    expect(messages).toContain((error as SqlError).message);
    kinds.add(kindAt(sql, start));
  });
  await fc.assert(property, RUNS);
  expect(kinds.size).toBe(7);
});

test('gives a token the kind and the value that SQLite gives it', async () => {
  const seen = new Set<string>();
  const property = fc.property(noise, (text) => {
    const { token, kind } = new Tokens(text);
    const statement = attempt(
      () => writer.prepare(`SELECT typeof(v), v FROM (SELECT (${token} ) AS v)`)!,
    );
    if (statement instanceof SqlError) {
      if (!statement.message.startsWith('no such column')) return;
      expect(['word', 'name']).toContain(kind);
      expect(statement.message).toContain(unquoted(token));
    } else if (statement.parameterCount > 0) {
      expect(kind).toBe('parameter');
    } else {
      statement.step();
      const [type, value] = statement.row();
      statement.reset();
      expect(kind).toBe({ text: 'string', blob: 'blob' }[type as string] ?? 'number');
      if (kind === 'string') expect(unquoted(token)).toBe(value);
    }
    seen.add(kind);
  });
  await fc.assert(property, RUNS);
  expect(seen.size).toBe(6);
});

test('ends a statement where SQLite ends it, also when the search is sliced', async () => {
  const wrapped = fc
    .tuple(
      fc.constantFrom("'…'", '1 "…"', '1 […]', '1 `…`', '1/*…*/', '1--…\n', '$a(…)', '1 a$…', '…'),
      fc.array(fc.oneof(fc.constantFrom(';', '; END;'), fc.constantFrom(...PIECES)), {
        maxLength: 3,
      }),
    )
    .map(([form, inner]) => form.replace('…', () => joined(inner)));
  const form = fc.constantFrom(
    'SELECT …;',
    'SELECT\ufeff…;',
    'SELECT \ufeff…;',
    'SELECT abs(…) AS trigger;',
    'CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT …; SELECT CASE 1 WHEN 1 THEN 2 END; END;',
    'explain query plan create trigger g delete on t begin select …; \vend/**/;',
  );
  let compiled = 0;
  const property = fc.property(form, wrapped, noise, fc.nat(20), (form, term, after, slice) => {
    const sql = `${form.replace('…', () => term)}${after};`;
    const end = endOfStatement(sql, 0);
    const search = findEndOfStatement(sql, 0, slice + 1);
    let step = search.next();
    while (!step.done) step = search.next();
    expect(step.value).toBe(end);
    const result = attempt(() => writer.prepareNext(sql, 0));
    if (result instanceof SqlError) return;
    result.statement!.finalize();
    expect(end).toBe(result.next);
    compiled++;
  });
  await fc.assert(property, RUNS);
  expect(compiled).toBeGreaterThan(RUNS.numRuns / 4);
});

test.each(["''", '--\n', '1,', '$a,', "'a',"])(
  'the search for the end of a long run of %j yields for every slice',
  (piece) => {
    const sql = `SELECT ${piece.repeat(60_000 / piece.length)}`;
    expect([...findEndOfStatement(sql, 0, 1000)].length).toBeGreaterThan(50);
  },
);
