/**
 * Fuzz targets for the SQL splitters and tokenizers of the state machine, shell, foreign protocols,
 * imports and logs.
 */
import assert from 'node:assert/strict';
import { parametersOf } from '../../../../src/client/connection/parameters.ts';
import { kindOf } from '../../../../src/client/connection/statement-kind.ts';
import {
  classifyStatement,
  namesIn,
  patternBytes,
} from '../../../../src/features/import-export/import/sql/statements.ts';
import { requoteValues } from '../../../../src/sql/double-quotes.ts';
import { shapeOf, unboundStatements } from '../../../../src/sql/shape.ts';
import { splitStatements } from '../../../../src/sql/statements.ts';
import { pragmaAt } from '../../../../src/state-machine/database/pragmas.ts';
import {
  endOfStatement,
  findEndOfStatement,
  skipBlank,
  withoutRollback,
} from '../../../../src/state-machine/database/sql-text.ts';
import { runToCompletion } from '../../../../src/state-machine/time-slicing.ts';
import { BatchingSplitter } from '../../../../src/tools/cli/shell/batching-splitter.ts';
import {
  type ScriptPart,
  ScriptSplitter,
} from '../../../../src/tools/cli/shell/script-splitter.ts';
import { splitWords } from '../../../../src/tools/cli/shell/words.ts';
import {
  anyScript,
  CREATE_TABLE,
  type Judge,
  openJudge,
  SQL_WORDS,
  spaced,
} from '../../../support/generated-sql.ts';
import { chunksOf } from '../harness/mutate.ts';
import { REFUSED, type Target } from '../harness/target.ts';

/**
 * Input that SQLite's parser and `sqlite3_complete` split differently: after a NUL, and in Tcl's
 * `$name(…)`.
 */
const AMBIGUOUS = /\0|[$@:#][^\s(]*\(/;

/** Returns the statements that SQLite compiles before its first error. */
function compiled(judge: Judge, script: string): { texts: string[]; isWhole: boolean } {
  const texts: string[] = [];
  try {
    for (const statement of judge.iterateStatements(script)) texts.push(statement.getSQL());
    return { texts, isWhole: true };
  } catch {
    return { texts, isWhole: false };
  }
}

function withoutBlanks(sql: string): string {
  return sql.slice(skipBlank(sql, 0, true)).trim();
}

/** The state machine and the shell end each statement where SQLite does. */
const splitter: Target = {
  name: 'sql/splitter',
  trials: 1500,
  refusals: [],
  async open() {
    const judge = await openJudge();
    judge.exec(CREATE_TABLE);
    return (trial) => {
      const script = trial.text(anyScript(trial.random), SQL_WORDS);
      const ours: string[] = [];
      for (let from = skipBlank(script, 0, true); from < script.length;) {
        const end = endOfStatement(script, from);
        assert.equal(
          runToCompletion(findEndOfStatement(script, from, trial.random.between(1, 30))),
          end,
        );
        ours.push(script.slice(from, end).trim());
        from = skipBlank(script, end, true);
      }
      const { statements, rest } = splitStatements(script);
      if (AMBIGUOUS.test(script)) return REFUSED;
      const { texts, isWhole } = compiled(judge, script);
      for (const found of [ours, [...statements, rest]])
        assert.deepEqual(found.slice(0, texts.length).map(withoutBlanks), texts.map(withoutBlanks));
      return isWhole || REFUSED;
    };
  },
};

function partsOf(splitter: ScriptSplitter, chunks: readonly string[]): ScriptPart[] {
  const parts: ScriptPart[] = [];
  for (const [at, chunk] of [...chunks, ''].entries()) {
    splitter.push(chunk);
    const isLast = at === chunks.length;
    for (let part = splitter.next(isLast); part !== null; part = splitter.next(isLast))
      parts.push(part);
  }
  return parts;
}

const SCRIPT_LINES = [
  '\n.mode csv\n',
  'BEGIN;',
  'COMMIT;',
  'PRAGMA foreign_keys = OFF;',
  'SAVEPOINT a;',
  'ROLLBACK;',
];

/** A script yields the same parts and line numbers however it is chunked. */
const script: Target = {
  name: 'sql/shell-script',
  trials: 800,
  refusals: [],
  takes: 'all',
  open: () => (trial) => {
    const { random } = trial;
    const valid = random
      .shuffle([anyScript(random), ...random.shuffle(SCRIPT_LINES).slice(2)])
      .join('');
    const text = trial.text(valid, SQL_WORDS);
    const Splitter = random.pick([ScriptSplitter, BatchingSplitter]);
    assert.deepEqual(
      partsOf(new Splitter(), chunksOf(text, random)),
      partsOf(new Splitter(), [text]),
    );
  },
};

const STATEMENTS = [
  'INSERT OR ROLLBACK INTO main . "t" ( id , name ) VALUES ( ?1 , "x" ) , ( :a , @b ) RETURNING *',
  "WITH c ( n ) AS ( SELECT ? ) DELETE FROM t WHERE name LIKE 'a%'",
  'CREATE UNIQUE INDEX IF NOT EXISTS i ON t ( name )',
  'CREATE VIRTUAL TABLE v USING fts5 ( a )',
  'ALTER TABLE t ALTER COLUMN name TO name TEXT',
  'PRAGMA main . foreign_keys = OFF',
  'ROLLBACK TRANSACTION TO SAVEPOINT [a]',
];

/** Functions that scan the tokens of arbitrary SQL. */
const READERS: readonly ((sql: string) => unknown)[] = [
  ...[kindOf, parametersOf, classifyStatement, namesIn, patternBytes, pragmaAt, withoutRollback],
  ...[shapeOf, unboundStatements, splitWords, (sql: string) => runToCompletion(requoteValues(sql))],
];

const tokens: Target = {
  name: 'sql/tokens',
  trials: 1000,
  refusals: [],
  takes: 'all',
  open: () => (trial) => {
    const sql = trial.text(
      spaced(trial.random, ...trial.random.pick(STATEMENTS).split(' ')).trim(),
      SQL_WORDS,
    );
    for (const read of READERS) read(sql);
  },
};

export const SQL_TEXT: readonly Target[] = [splitter, script, tokens];
