/** The comparisons. Writes are synced on a majority of three nodes unless labelled otherwise. */
import { bareServer, hiqlite, postgres } from './competitors.mjs';
import {
  alone,
  embedded,
  forApplication,
  inApplication,
  overHttp,
  overRqliteApi,
  overWebSocket,
} from './quorlite.mjs';
import { TRANSACTION_ROWS } from './workload.mjs';

const CLIENTS = [1, 16, 64];
const concurrent = (root, tuning) => forApplication(root, 'concurrent', tuning);

function lines(what, load, counts, rest) {
  return counts.map((concurrency) => ({ what, load, concurrency, ...rest }));
}

/**
 * `ours(root, tuning)` starts Quorlite, and each of `others(root, ours)` starts a competitor. A line runs for `length`
 * times `--ms`; with 0, it makes one call per caller. A section that `isCold` is measured without a warm-up.
 */
export const SECTIONS = {
  postgres: {
    ours: concurrent,
    others: { PostgreSQL: postgres },
    lines: [
      ...lines('INSERT', 'insert', CLIENTS),
      ...lines('point read, linearizable', 'read', CLIENTS),
      ...lines('point read, session', 'sessionRead', [1]),
      ...lines('transaction', 'transfer', CLIENTS),
      ...lines('transaction, RETURNING id', 'transferWithId', CLIENTS),
      ...lines('transaction, 1 ms apart', 'transferDelayed', CLIENTS),
      ...lines('orders through Drizzle', 'orders', CLIENTS, { length: 3 }),
      ...lines('orders through Drizzle, 1 ms apart', 'ordersDelayed', CLIENTS, { length: 3 }),
    ],
  },
  'one-call': {
    ours: concurrent,
    others: { PostgreSQL: postgres },
    lines: [
      ...lines('orders in one call', 'ordersInOneCall', CLIENTS, { length: 2 }),
      ...lines('orders in one call, 1 ms apart', 'ordersInOneCallDelayed', CLIENTS, { length: 2 }),
    ],
  },
  light: {
    ours: concurrent,
    others: { PostgreSQL: postgres },
    isCold: true,
    lines: [
      ...lines('INSERT, light traffic', 'insert', [0], { length: 2 }),
      ...lines('point read, light traffic', 'read', [0], { length: 2 }),
      ...lines('transaction, light traffic', 'transfer', [0], { length: 2 }),
    ],
  },
  'in-leader': {
    ours: (root, tuning) => inApplication(root, 1, tuning),
    others: { PostgreSQL: postgres },
    lines: lines('point read, embedded in the leader', 'read', [1]),
  },
  'in-follower': {
    ours: (root, tuning) => inApplication(root, 2, tuning),
    others: { PostgreSQL: postgres },
    lines: lines('point read, embedded in a follower', 'read', [1]),
  },
  modes: {
    ours: concurrent,
    others: { 'Quorlite, immediate': (root) => forApplication(root, 'immediate') },
    lines: [
      ...lines('transaction', 'transfer', [16]),
      ...lines('transaction, 1 ms apart', 'transferDelayed', [16]),
      ...lines('transaction on one row', 'hotRow', [2, 16, 64]),
      ...lines('transaction on one row, 1 ms apart', 'hotRowDelayed', [2, 16, 64]),
    ],
  },
  inserts: {
    ours: embedded,
    others: { hiqlite: () => hiqlite('synced'), 'hiqlite, unsynced': () => hiqlite('unsynced') },
    lines: lines('INSERT, embedded', 'insert', [1, 4, 16, 64, 256]),
  },
  transactions: {
    ours: embedded,
    others: {
      hiqlite: () => hiqlite('synced'),
      'hiqlite, unsynced': () => hiqlite('unsynced'),
    },
    lines: lines('rows in transactions of 25,000', 'transaction', [4], {
      length: 0,
      perCall: TRANSACTION_ROWS,
    }),
  },
  cache: {
    ours: embedded,
    others: { 'hiqlite, in memory': () => hiqlite('unsynced') },
    lines: lines('put, volatile cache', 'put', [4, 16, 64, 256]),
  },
  http: {
    ours: (root) => overHttp(root, 1),
    others: { 'bare node:http': (_, ours) => bareServer(ours) },
    lines: [
      ...lines('stale read, HTTP', 'stale', [64]),
      ...lines('linearizable read, HTTP', 'linearizable', [64]),
      ...lines('INSERT, HTTP', 'insert', [64]),
    ],
  },
  rqlite: {
    ours: overRqliteApi,
    others: { 'Quorlite, own API': (_, { own }) => own },
    lines: [
      ...lines("stale read, rqlite's API", 'stale', [64]),
      ...lines("linearizable read, rqlite's API", 'linearizable', [64]),
      ...lines("INSERT, rqlite's API", 'insert', [64]),
    ],
  },
  websocket: {
    ours: (root) => overWebSocket(root, 1),
    others: { 'Quorlite, embedded': embedded },
    lines: lines('INSERT, WebSocket', 'insert', [1, 64, 256]),
  },
  follower: {
    ours: (root) => overWebSocket(root, 2),
    others: { 'Quorlite, to the leader': (root) => overWebSocket(root, 1) },
    lines: lines('INSERT, WebSocket to a follower', 'insert', [1, 64, 256]),
  },
  cores: {
    ours: (root) => alone(root, { readerThreads: 64 }),
    others: { 'Quorlite, one thread': (root) => alone(root, { readerThreads: 0 }) },
    lines: [
      ...lines('scan of 20,000 rows, all cores', 'shortScan', [16], { length: 2 }),
      ...lines('scan of 400,000 rows, all cores', 'longScan', [4], { length: 2 }),
    ],
  },
};
