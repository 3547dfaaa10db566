/** References to what an earlier statement of the same transaction returned. */
import { badRequest } from '../util/error.ts';
import type { Ref } from '../wire/value.ts';

/**
 * Creates a parameter whose value comes from the result of an earlier statement in the same `txn`.
 * That statement must be a SELECT or have a RETURNING clause. `statement` and `row` are positions
 * from 0; `column` is a name or a position.
 *
 * @example
 * await db.txn([
 *   { sql: 'INSERT INTO orders (customer) VALUES (?) RETURNING id', params: ['ada'] },
 *   { sql: 'INSERT INTO items (order_id, sku) VALUES (?, ?)', params: [ref(0, 'id'), 'A-1'] },
 * ]);
 */
export function ref(statement: number, column: string | number, row: number = 0): Ref {
  const counts = typeof column === 'number' ? [statement, row, column] : [statement, row];
  if (counts.some((value) => !Number.isSafeInteger(value) || value < 0)) {
    throw badRequest('ref() positions must be non-negative integers');
  }
  return { $ref: { statement, column, row } };
}
