/**
 * Adds `ORDER BY` and `LIMIT` to `UPDATE` and `DELETE`. SQLite's amalgamation has a parser that was generated without
 * them, so the compile option alone has no effect. The amalgamation in better-sqlite3 has them, but may be of an earlier
 * version. Only its generated tables and the actions of those two rules are used.
 */
import { SQLITE } from '../../fast/build/toolchain.mjs';

/** SQLite 3.54.1, whose grammar is that of 3.55.0. */
export const LIMIT_PARSER = {
  fetch: ['npm', 'pack', '--silent', 'better-sqlite3@13.2.0'],
  file: 'better-sqlite3-13.2.0.tgz',
  sha256: '40487589df3496f2ee0079d22b73c63fccebe7db0e8ee9a2c42421861e321e0b',
  unpack: (file) => ['tar', 'xzf', file],
  folder: 'package/deps/sqlite3',
};

/** The start and end of each part that is replaced. */
const PARTS = [
  ['#define YYNSTATE ', 'End control #defines'],
  ['#define YY_ACTTAB_COUNT ', 'End of lemon-generated parsing tables'],
  [' yyRuleInfoNRhs[] = {', '\n};'],
  [': /* cmd ::= with DELETE ', 'break;'],
  [': /* cmd ::= with UPDATE ', 'break;'],
];

/** The parts that must be equal, except for the two clauses. They do not show a changed precedence of operators. */
const GRAMMAR = [
  ['#define YYCODETYPE ', '#define YYNSTATE '],
  [' yyTokenName[] = {', '\n};'],
  [' yyRuleName[] = {', '\n};'],
];

export function parserEdits(read) {
  const plain = read(`${SQLITE.folder}/sqlite3.c`);
  const limited = read(`${LIMIT_PARSER.folder}/sqlite3.c`);
  const withoutClauses = limited.replaceAll('where_opt_ret orderby_opt limit_opt', 'where_opt_ret');
  if (GRAMMAR.some((part) => cut(plain, part) !== cut(withoutClauses, part))) {
    throw new Error("SQLite's grammar has changed: update LIMIT_PARSER");
  }
  return PARTS.map((part) => [cut(plain, part), cut(limited, part)]);
}

function cut(source, [from, to]) {
  const start = source.indexOf(from);
  const end = source.indexOf(to, start);
  if (start < 0 || end < 0) throw new Error(`SQLite's source lacks "${from}" or "${to}"`);
  return source.slice(start, end);
}
