/** Writes whose results could depend on the processor or the operating system. */
import type { Client } from '../../src/client/contract.ts';

const FUNCTIONS = 'sqrt ln log2 exp sin cos tan asin acosh atanh round ceil'.split(' ');
const VECTOR_TYPES = ['32', '64', '16', 'b16', '8'];
/** Quiet NaNs of both signs, a signalling NaN, infinities, the largest float, a subnormal and zero. */
const FLOAT32 = '0000c07f 0100c0ff 0100807f 0000807f 000080ff ffff7f7f 01000000 00000000'.split(
  ' ',
);

/** Results are computed in SQL and stored, so every replica computes them again. */
export async function writeNumbers(db: Client): Promise<void> {
  await db.batch(`
    CREATE TABLE inputs (x REAL);
    INSERT INTO inputs VALUES (0), (-0.0), (0.1), (-1), (1.0 / 3), (2.5), (5e-324), (1e19), (-1e19),
      (1.7976931348623157e308), (9e999), (-9e999), (random() / 7.0);
    CREATE TABLE unary AS SELECT ${FUNCTIONS.map((name) => `${name}(x)`)}, CAST(x AS INTEGER),
      CAST(x AS TEXT), format('%!.20e', x), json_array(x), julianday('now') + x FROM inputs;
    CREATE TABLE pairs AS SELECT a.x - b.x, a.x * b.x + 0.1, a.x / b.x, pow(a.x, b.x), mod(a.x, b.x),
      atan2(a.x, b.x), sum(a.x / 3) OVER (ROWS 2 PRECEDING) FROM inputs a, inputs b;
    CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
    INSERT INTO boxes SELECT NULL, -abs(a.x), abs(b.x) FROM inputs a, inputs b;
    CREATE TABLE results (value)`);
  for (const type of VECTOR_TYPES) {
    const [table, convert] = [`v${type}`, `vector${type}`];
    const components = Array.from(
      { length: 37 },
      (_, i) => `sin(rowid * ${i}) * ${i % 9 ? 1 : 1e-40}`,
    );
    const first = `(SELECT e FROM ${table} WHERE rowid = 1)`;
    await db.batch(`
      CREATE TABLE ${table} (e F${type.toUpperCase()}_BLOB(37));
      CREATE INDEX ${table}_e ON ${table} (libsql_vector_idx(e));
      INSERT INTO ${table} SELECT ${convert}(json_array(${components})) FROM pairs LIMIT 40;
      INSERT INTO results SELECT vector_distance_cos(e, ${first}) FROM ${table};
      INSERT INTO results SELECT vector_distance_l2(e, ${first}) FROM ${table};
      INSERT INTO results SELECT id FROM vector_top_k('${table}_e', ${first}, 10)`);
    for (const float of FLOAT32) {
      const vector = `${convert}(x'${float.repeat(36)}ffff7fff')`;
      for (const sql of [
        `INSERT INTO results VALUES (${vector}), (vector64(${vector})), (vector32(${vector}))`,
        `INSERT INTO results VALUES (vector_distance_cos(${vector}, ${first})), (vector_distance_l2(${vector}, ${vector}))`,
        `INSERT INTO ${table} VALUES (${vector})`,
      ]) {
        // A statement that fails must fail on every replica.
        await db.execute(sql).catch((error) => {
          if (!error.code.startsWith('SQL')) throw error;
        });
      }
    }
  }
}
