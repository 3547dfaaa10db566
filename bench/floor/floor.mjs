/**
 * The floor: a minimal write path without elections, sessions, recovery or limits, used as the
 * baseline for Quorlite on this machine. One process batches INSERTs, sends each batch to two
 * others over WebSockets and syncs it locally. When a majority has synced the batch, the process
 * applies it to SQLite and responds.
 *
 *     npm run build && node bench/floor/floor.mjs [--no-sync] [--json]
 */
import { fork } from 'node:child_process';
import { fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { WebSocket, WebSocketServer } from 'ws';
import { DEFAULT_ENGINE_LIMITS } from '../../dist/wasm/limits.js';
import { loadSqliteEngine } from '../../dist/wasm/load/node.js';
import { createMemoryPageStore } from '../../dist/wasm/page-store/memory.js';
import { MEASURED, WARM_UP } from '../call-counts.mjs';

const INSERT = 'INSERT INTO _bench (id, ts, name) VALUES ($1, $2, $3)';
const SYNCS = !process.argv.includes('--no-sync');
const IN_FLIGHT = 4;
const UNLIMITED = { steps: Infinity, memoryBytes: Infinity };

/** Returns a function that applies a batch of rows to in-memory SQLite in one transaction. */
function openDatabase() {
  const host = {
    wallMs: () => 0,
    monotonicMs: () => performance.now(),
    random: (out) => out.fill(1),
  };
  const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
  const writer = loadSqliteEngine().openWriter(store, host, DEFAULT_ENGINE_LIMITS);
  writer.exec(
    'CREATE TABLE _bench (id INTEGER PRIMARY KEY, ts INTEGER NOT NULL, name TEXT NOT NULL)',
  );
  return (rows) => {
    writer.exec('BEGIN');
    writer.beginCommand(UNLIMITED);
    const insert = writer.prepare(INSERT);
    for (const [id, ts, name] of rows) {
      insert.bindInteger(1, id);
      insert.bindInteger(2, ts);
      insert.bindText(3, name);
      insert.step();
    }
    writer.endCommand();
    writer.exec('COMMIT');
  };
}

function openLog(directory, name) {
  const file = openSync(join(directory, name), 'w');
  return (bytes) => {
    writeSync(file, bytes);
    if (SYNCS) fdatasyncSync(file);
  };
}

const encode = (index, commit, rows) => Buffer.from(JSON.stringify([index, commit, INSERT, rows]));

/** Syncs and acknowledges each batch from the leader, and applies it once it is committed. */
function follow(directory, name) {
  const append = openLog(directory, name);
  const apply = openDatabase();
  const pending = [];
  process.on('disconnect', () => process.exit(0));
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1', perMessageDeflate: false });
  server.on('listening', () => process.send(server.address().port));
  server.on('connection', (socket) => {
    socket.on('message', (bytes) => {
      append(bytes);
      const [index, commit, , rows] = JSON.parse(bytes);
      socket.send(String(index));
      pending.push([index, rows]);
      while (pending.length > 0 && pending[0][0] <= commit) apply(pending.shift()[1]);
    });
  });
}

async function dial(port) {
  const socket = new WebSocket(`ws://127.0.0.1:${port}`, { perMessageDeflate: false });
  await new Promise((resolve) => socket.once('open', resolve));
  return { socket, match: 0 };
}

async function lead(directory, ports) {
  const append = openLog(directory, 'lead');
  const apply = openDatabase();
  const peers = await Promise.all(ports.map(dial));
  const inFlight = new Map();
  let queue = [];
  let [last, synced, commit, scheduled] = [0, 0, 0, false];

  function advance() {
    const quorum = [synced, ...peers.map((peer) => peer.match)].sort((a, b) => b - a)[1];
    while (commit < quorum) {
      const { rows, answers: resolvers } = inFlight.get(++commit);
      inFlight.delete(commit);
      apply(rows);
      for (const resolve of resolvers) resolve();
    }
    schedule();
  }

  function schedule() {
    if (scheduled || queue.length === 0 || last - commit >= IN_FLIGHT) return;
    scheduled = true;
    setImmediate(() => {
      scheduled = false;
      const batch = queue;
      queue = [];
      propose(
        batch.map(([row]) => row),
        batch.map(([, resolve]) => resolve),
      );
    });
  }

  function propose(rows, resolvers) {
    const bytes = encode(++last, commit, rows);
    inFlight.set(last, { rows, answers: resolvers });
    for (const { socket } of peers) socket.send(bytes);
    append(bytes);
    synced = last;
    advance();
  }

  for (const peer of peers) {
    peer.socket.on('message', (bytes) => {
      peer.match = Number(bytes);
      advance();
    });
  }
  return {
    insert: (row) =>
      new Promise((resolve) => {
        queue.push([row, resolve]);
        schedule();
      }),
    insertAll: (rows) => new Promise((resolve) => propose(rows, [resolve])),
  };
}

/** Starts two follower processes and leads them. `insertAll(rows)` writes a single batch. */
export async function startFloor(directory) {
  const children = ['one', 'two'].map((name) =>
    fork(import.meta.filename, ['--follow', directory, name, ...process.argv.slice(2)]),
  );
  const ports = await Promise.all(
    children.map((child) => new Promise((resolve) => child.once('message', resolve))),
  );
  function end() {
    for (const child of children) child.kill('SIGKILL');
  }
  return { ...(await lead(directory, ports)), end };
}

async function main() {
  const directory = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-floor-'));
  const { insert, end } = await startFloor(directory);
  try {
    let id = 0;
    const results = [];
    for (const [concurrency, calls] of [...WARM_UP, ...MEASURED]) {
      const started = performance.now();
      const worker = async () => {
        for (let i = 0; i < calls / concurrency; i++) {
          const row = id++;
          await insert([row, 1_700_000_000, `Name ${row}`]);
        }
      };
      await Promise.all(Array.from({ length: concurrency }, worker));
      const rate = Math.round((calls / (performance.now() - started)) * 1000);
      results.push({ name: 'insert', concurrency, rate });
    }
    results.splice(0, WARM_UP.length);
    if (process.argv.includes('--json')) process.stdout.write(`${JSON.stringify(results)}\n`);
    else console.table(results);
  } finally {
    end();
    rmSync(directory, { recursive: true, force: true });
  }
}

if (process.argv[2] === '--follow') follow(process.argv[3], process.argv[4]);
else if (process.argv[1] === import.meta.filename) {
  await main();
  process.exit(0);
}
