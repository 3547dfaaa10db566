/** One node beside the SQLite that a runtime or a web page can use directly. `render.mjs` describes `from`. */
import { duration, number, ratio, table } from './format.mjs';

const RUNTIME_LOADS = { INSERT: 'insert', 'point read': 'read', 'start, read and exit': 'start' };
const PAGE_LOADS = {
  'First start': 'start',
  INSERT: 'insert',
  'INSERT of 10,000 rows': 'bulk',
  'CREATE INDEX': 'index',
  'Point read': 'point',
  'Read of 1,000 rows': 'range',
  Scan: 'scan',
};

function peerCells(peer) {
  return peer ? [duration(peer.value), ratio(peer.ratio)] : ['', ''];
}

function pageRow(label, { quorlite, sqlite, pglite }) {
  return [label, duration(quorlite.value), ...peerCells(sqlite), ...peerCells(pglite)];
}

export const SINGLE_NODE = {
  'single-node'(from) {
    const { get, node } = from('single-node');
    const runtimes = { Bun: 'bun', Deno: 'deno', [`Node.js ${Number.parseInt(node, 10)}`]: 'node' };
    const rows = Object.entries(runtimes).flatMap(([title, runtime]) =>
      Object.entries(RUNTIME_LOADS).map(([label, load]) => {
        const { quorlite, native } = get(runtime)[load];
        const cells = [duration(quorlite.value), ...peerCells(native)];
        return [`${title}: ${label}`, ...cells];
      }),
    );
    const memory = Object.entries(runtimes).map(([title, runtime]) => {
      const { quorlite, native } = get(runtime).mib;
      return `${number(quorlite.value - native.value, 2)} MiB on ${title}`;
    });
    return [
      table(['Load', 'Quorlite', 'Built-in SQLite', 'Speed ratio'], rows),
      `After its start, a node needs more memory than the built-in SQLite: ${memory.join(', ')}.`,
    ];
  },
  'single-page'(from) {
    const loads = from('single-page').get('page');
    const calls = Object.entries(PAGE_LOADS).map(([label, load]) => pageRow(label, loads[load]));
    const reloads = [from('single-page'), from('single-page-large')].map(({ get, option }) =>
      pageRow(`Reload with ${option('megabytes')} MB`, get('page').reload),
    );
    const large = from('single-page-large');
    const point = pageRow(
      `Point read with ${large.option('megabytes')} MB`,
      large.get('page').point,
    );
    const columns = ['Load', 'Quorlite', 'SQLite', 'Speed ratio', 'PGlite', 'Speed ratio'];
    return [table(columns, [...calls, point, ...reloads])];
  },
};
