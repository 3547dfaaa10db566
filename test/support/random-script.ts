/** Random SQL scripts with known statement boundaries, for tests of SQL splitters. */
import * as fc from 'fast-check';

const blank = fc.constantFrom(' ', '\n', '\t', " /* ; ' */ ", '/**/', " -- it's; END;\n", '\r\n');
const expression = fc.constantFrom(
  '1',
  "';'",
  "'it''s; END;'",
  "x'3b'",
  "CASE 1 WHEN 1 THEN 'a;' ELSE 2 END",
  "(SELECT ';')",
  '-1.5e3',
  "'🦊é'",
);
const name = fc.constantFrom('a', '"a;""b"', '[a;]', '`a;``b`', '"END"', 'ü$1', '"BEGIN"');

/** Joins parts with random whitespace and comments. */
function spaced(...parts: (fc.Arbitrary<string> | string)[]): fc.Arbitrary<string> {
  const all = parts.flatMap((part) => [blank, typeof part === 'string' ? fc.constant(part) : part]);
  return fc.tuple(...all).map((texts) => texts.join(''));
}

const select = spaced('SELECT', expression, 'AS', name, ',', expression);
const trigger = spaced(
  fc.constantFrom('CREATE', 'create'),
  'TRIGGER',
  fc.integer({ min: 0, max: 1e9 }).map((number) => `g${number}`),
  'AFTER INSERT ON t WHEN CASE 1 WHEN 1 THEN 1 END',
  fc.constantFrom('BEGIN', 'begin'),
  select,
  ';',
  fc.constantFrom("DELETE FROM t WHERE name = ';END;'", 'SELECT 1 AS "END"'),
  ';',
  fc.constantFrom('END', 'end'),
);

/** Statements of one script over a table `t (id, name)`, each up to its semicolon. */
export const randomStatements: fc.Arbitrary<string[]> = fc
  .array(fc.oneof({ weight: 3, arbitrary: select }, trigger), { minLength: 1, maxLength: 6 })
  .chain((texts) => fc.tuple(...texts.map((text) => blank.map((before) => `${text}${before};`))));
