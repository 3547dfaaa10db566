/**
 * Refuses a misspelt `expect`, a guard without sense and wrong settings before they are sent. The bytes of an operation
 * would let them pass.
 */
import { callOfPart, type ModulePart } from '../modules/parts.ts';
import { badRequest, QuorliteError } from '../wire/error.ts';
import { EXPECTATIONS } from '../wire/expectation.ts';
import { ofStatement } from '../wire/input.ts';
import type { Guard, Migration, Statement } from '../wire/operation.ts';
import type { Sql } from './contract.ts';

/** The statements of a transaction, as they go to the cluster. Throws `BAD_REQUEST`. */
export function checkStatements(
  given: readonly (Statement | Sql | ModulePart)[],
): readonly Statement[] {
  const statements = Array.isArray(given) ? given.map(ofPart) : null;
  if (statements === null || !areTexts(statements.map((one) => one?.sql))) {
    throw badRequest('txn expects [{ sql, params?, many?, expect? }]');
  }
  for (const one of statements) {
    for (const [name, count] of Object.entries(one.expect ?? {})) {
      const known = (EXPECTATIONS as readonly string[]).includes(name);
      if (!known || !(count === undefined || isWhole(count))) {
        throw badRequest(`expect accepts only non-negative integers for ${EXPECTATIONS}`);
      }
    }
  }
  return statements;
}

function ofPart(one: Statement, position: number): Statement {
  try {
    return (typeof one === 'object' && one !== null && callOfPart(one)) || one;
  } catch (error) {
    throw ofStatement(error, position);
  }
}

/** Throws `BAD_REQUEST`. */
export function checkGuard(guard: Guard | undefined): void {
  if (guard === undefined || (isWhole(guard?.index) && areTexts(guard.tables))) return;
  throw badRequest('guard must be { index, tables }');
}

/** Throws `BAD_REQUEST`; `NOT_SUPPORTED` for a folder, which only some runtimes can read. */
export function checkMigrations(migrations: readonly Migration[] | string): readonly Migration[] {
  if (typeof migrations === 'string') {
    throw new QuorliteError('NOT_SUPPORTED', 'migrate cannot read a directory here: pass an array');
  }
  const isOne = (one: Migration): boolean => isWhole(one?.id) && areTexts([one.name, one.sql]);
  if (Array.isArray(migrations) && migrations.every(isOne)) return migrations;
  throw badRequest('migrate expects [{ id, name, sql }]');
}

/** Throws `BAD_REQUEST`: text would be read as a number. */
export function checkSettings(patch: { readonly [name: string]: number }): void {
  if (Object.values(patch).every((value) => typeof value === 'number')) return;
  throw badRequest('settings must be numbers');
}

function isWhole(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function areTexts(values: unknown): boolean {
  return Array.isArray(values) && values.every((value) => typeof value === 'string');
}
