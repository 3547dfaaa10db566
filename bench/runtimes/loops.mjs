/** Workloads shared by all runtimes: engine-only inserts, and writes to one and three nodes. */
import { DEFAULT_ENGINE_LIMITS } from '../../dist/wasm/limits.js';
import { createMemoryPageStore } from '../../dist/wasm/page-store/memory.js';

const INSERT = 'INSERT INTO _bench (id, ts, name) VALUES (?, ?, ?)';
const TABLE =
  'CREATE TABLE _bench (id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)';
const HOST = {
  wallMs: () => 1_767_323_045_678,
  random: (out) => out.fill(7),
  monotonicMs: () => 0,
};
const ENGINE_ROWS = 20_000;
/** Pairs of concurrency and call count. */
const WRITES = [
  [1, 2000],
  [64, 50_000],
];

async function repeat(concurrency, calls, call) {
  let left = calls;
  async function worker() {
    while (left-- > 0) await call();
  }
  await Promise.all(Array.from({ length: concurrency }, worker));
}

/** Opens a writer. The returned function inserts `rows` rows, one per transaction. */
export function openRows(engine) {
  const store = createMemoryPageStore({ maxBytes: 512 * 1024 * 1024 });
  const writer = engine.openWriter(store, HOST, DEFAULT_ENGINE_LIMITS);
  writer.exec(TABLE);
  let id = 0;
  return (rows) => {
    for (let i = 0; i < rows; i++) {
      writer.exec('BEGIN');
      writer.beginCommand({ steps: 10_000_000, memoryBytes: 1024 ** 3 });
      const statement = writer.prepare(INSERT);
      [id, 1_700_000_000, `Name ${id++}`].forEach((value, at) => {
        statement.bind(at + 1, value);
      });
      statement.step();
      writer.endCommand();
      writer.exec('COMMIT');
    }
  };
}

/** Makes node 1 the leader and creates the table. Returns a function that runs a write loop. */
export async function openWrites(db) {
  await db.ready();
  const { members } = await db.cluster.status();
  if (members.length > 1) await db.cluster.transfer(1);
  await db.execute(TABLE);
  let id = 0;
  const insert = () => db.execute(INSERT, [id, 1_700_000_000, `Name ${id++}`]);
  return (concurrency, calls) => repeat(concurrency, calls, insert);
}

/** Runs `loop` twice, and returns the rate per second of the second run. */
async function rateOf(count, loop) {
  await loop(count);
  const started = performance.now();
  await loop(count);
  return Math.round((count * 1000) / (performance.now() - started));
}

/**
 * Measures one runtime by the caller's clock. `target.rows(count)` runs the engine loop on it, and
 * `target.cluster(size)` returns a write loop.
 */
export async function figuresOf(target, smoke) {
  const share = smoke ? 20 : 1;
  const figures = { 'engine, rows': await rateOf(ENGINE_ROWS / share, target.rows) };
  for (const [name, size] of [
    ['one node', 1],
    ['three nodes', 3],
  ]) {
    const write = await target.cluster(size);
    for (const [concurrency, calls] of WRITES) {
      const loop = (count) => write(concurrency, count);
      figures[`${name}, concurrency ${concurrency}`] = await rateOf(calls / share, loop);
    }
  }
  return figures;
}
