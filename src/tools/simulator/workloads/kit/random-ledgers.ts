/**
 * Random schemas and statements whose outcome depends on generated ids, defaults, triggers and the time. Each statement
 * has a unique tag. One that uses the time records it under that tag in `serial_times`.
 */
import type { Random } from '../../virtual/random.ts';

const NOW = "CAST(round(unixepoch('subsec') * 1000) AS INTEGER)";
const KEYS = ['id INTEGER PRIMARY KEY', 'id INTEGER PRIMARY KEY AUTOINCREMENT', 'id'];

export interface LedgerTable {
  readonly name: string;
  readonly schema: string;
  /** Whether it has an INTEGER PRIMARY KEY. */
  readonly hasKey: boolean;
}

export function drawTables(random: Random): LedgerTable[] {
  const count = 2 + random.below(3);
  return Array.from({ length: count }, (_, number) => {
    const name = `serial_${number}`;
    const time = random.pick(['0', NOW, NOW, 'CURRENT_TIMESTAMP']);
    const key = random.pick(KEYS);
    const parts = [
      `CREATE TABLE ${name} (${key}, tag, k ${random.pick(['', 'UNIQUE'])},
        v DEFAULT ${random.below(9)} CHECK (v >= 0), at DEFAULT (${time}), twice AS (v * 2) ${random.pick(['STORED', 'VIRTUAL'])})`,
    ];
    const trigger = (event: string, body: string): number =>
      parts.push(`CREATE TRIGGER ${name}_${parts.length} ${event} ON ${name} BEGIN ${body}; END`);
    if (time !== '0')
      trigger(
        'AFTER INSERT',
        `INSERT INTO serial_times SELECT new.tag, ${NOW} WHERE new.tag NOT IN (SELECT tag FROM serial_times)`,
      );
    if (random.chance(0.3))
      trigger(
        'AFTER INSERT',
        `UPDATE ${name} SET v = (v + coalesce((SELECT v FROM ${name} WHERE rowid < new.rowid ORDER BY rowid DESC), 0)) % 997
         WHERE rowid = new.rowid`,
      );
    if (number > 0 && random.chance(0.5))
      trigger(
        random.pick(['BEFORE INSERT', 'AFTER INSERT', 'AFTER UPDATE']),
        `INSERT INTO serial_${random.below(number)} (tag, v) VALUES (new.tag, abs(new.rowid))`,
      );
    return { name, schema: parts.join(';\n'), hasKey: key !== 'id' };
  });
}

export function drawRead(random: Random, tables: readonly LedgerTable[]): string {
  const { name } = random.pick(tables);
  return random.pick([
    `SELECT rowid, tag, v, at FROM ${name} ORDER BY rowid DESC LIMIT 1`,
    `SELECT count(*), sum(v) FROM ${name}`,
    'SELECT max(n) FROM serial_order',
  ]);
}

/** `carried` is a number from an earlier result of the transaction. */
export function drawStatement(
  random: Random,
  tables: readonly LedgerTable[],
  tag: number,
  carried: number,
): string {
  const [{ name }, other] = [random.pick(tables), random.pick(tables).name];
  const newest = `FROM ${other} ORDER BY ${random.pick(['', 'at DESC, '])}rowid DESC LIMIT 1`;
  const key = random.below(12);
  const value = random.pick([`${carried}`, `${key - 5}`, `coalesce((SELECT v + 1 ${newest}), 0)`]);
  const returning = random.pick(['', '', '', ' RETURNING rowid', ' RETURNING at', ' RETURNING *']);
  return random.pick([
    `INSERT INTO ${name} (tag) VALUES (${tag})${returning}`,
    `INSERT INTO ${name} (tag, v) VALUES (${tag}, ${value})${returning}`,
    `INSERT INTO ${name} (tag, v) VALUES (${tag}, ${value}), (${tag}, 1)${returning}`,
    `INSERT${random.pick(['', ' OR IGNORE', ' OR REPLACE'])} INTO ${name} (tag, k) VALUES (${tag}, ${key})${returning}`,
    `INSERT INTO ${name} (rowid, tag) VALUES (${tag + key}, ${tag})`,
    `INSERT INTO ${name} (tag, v) SELECT ${tag}, rowid ${newest}`,
    `UPDATE ${name} SET tag = ${tag}, v = ${value} WHERE k = ${key}${returning}`,
    `DELETE FROM ${name} WHERE rowid = (SELECT max(rowid) FROM ${name})`,
    `SELECT ${random.pick(['v', 'rowid', 'v, at'])} ${newest}`,
    `SELECT count(*) FROM ${name} WHERE k = ${key}`,
  ]);
}
