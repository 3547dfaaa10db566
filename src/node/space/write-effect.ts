/** Classifies a write by its effect on the size of the data, to decide what a full disk admits. */

import { endOfStatement, firstTokens, skipBlank } from '../../state-machine/database/sql-text.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { CREATE, FORK } from '../../wire/modules/databases.ts';
import { RECEIVE, WRITE_PAGES, WRITE_RECORDS } from '../../wire/modules/moves.ts';
import { moduleOperation } from '../../wire/modules/operations.ts';
import { isStep, Op } from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import { readCommitPart } from '../../wire/page-commit.ts';
import { carriedOperation, decodeStep } from '../../wire/transaction-steps.ts';

/** `none` is administration and coordination, which need only a few bytes of log. */
export type SizeEffect = 'none' | 'frees' | 'grows';

const FREEING = /^(?:DELETE|DROP|VACUUM)$/;
const NEUTRAL = /^(?:SELECT|VALUES|EXPLAIN|PRAGMA|BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE)$/;
/** The statement after a WITH clause is not parsed. A keyword in a string errs towards `grows`. */
const ADDS_ROWS = /\b(?:INSERT|UPDATE|REPLACE)\b/i;
/** Module operations that store no payload. Locks stay available, so that their holders continue. */
const NEUTRAL_CALL = /^locks\.|\.(?:delete|clear|ack)$/;

const GROWING = [CREATE, FORK, RECEIVE, WRITE_PAGES, WRITE_RECORDS];

/** A malformed operation counts as `none`, so that it gets its usual error. */
export function effectOnSize(operation: Uint8Array): SizeEffect {
  try {
    return effectOfOperation(carriedOperation(operation));
  } catch {
    return 'none';
  }
}

function effectOfOperation(bytes: Uint8Array): SizeEffect {
  if (isStep(bytes[0])) {
    const { action, statement } = decodeStep(bytes);
    if (!statement) return 'none';
    const text = new ByteReader(statement).text();
    return action === 'call' ? effectOfCall(text) : effectOfSql(text);
  }
  if (bytes[0] === Op.pages) {
    const { base, pageCount, summary } = readCommitPart(new ByteReader(bytes, 1));
    if (pageCount > base.pageCount) return 'grows';
    return worst(['frees', ...(summary?.sql ?? []).map(effectOfSql)]);
  }
  const operation = decodeOperation(bytes);
  switch (operation.op) {
    case 'execute':
    case 'batch':
      return effectOfSql(operation.sql);
    case 'txn':
    case 'upload':
      return worst(
        operation.statements.map(({ sql, call }) => (call ? effectOfCall(sql) : effectOfSql(sql))),
      );
    case 'call':
      return effectOfCall(operation.code);
    case 'action':
    case 'migrate':
      return 'grows';
    default:
      return 'none';
  }
}

function effectOfCall(called: number | string): SizeEffect {
  const { name = '', role } = moduleOperation(called) ?? {};
  if (GROWING.some((operation) => operation.name === name)) return 'grows';
  return role !== 'write' || NEUTRAL_CALL.test(name) ? 'none' : 'grows';
}

function effectOfSql(sql: string): SizeEffect {
  let effect: SizeEffect = 'none';
  for (let at = skipBlank(sql, 0, true); at < sql.length;) {
    const end = endOfStatement(sql, at);
    const [keyword = ''] = firstTokens(sql, at, 1);
    if (keyword === 'WITH') {
      const statement = sql.slice(at, end);
      if (ADDS_ROWS.test(statement)) return 'grows';
      if (/\bDELETE\b/i.test(statement)) effect = 'frees';
    } else if (FREEING.test(keyword)) effect = 'frees';
    else if (!NEUTRAL.test(keyword)) return 'grows';
    at = skipBlank(sql, end, true);
  }
  return effect;
}

function worst(effects: readonly SizeEffect[]): SizeEffect {
  if (effects.includes('grows')) return 'grows';
  return effects.includes('frees') ? 'frees' : 'none';
}
