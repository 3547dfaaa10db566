/** The regions about a Worker's requests. The Workers guide links them for its costs and its write rate. */
import { count, number, ratio, table } from './format.mjs';

const CLIENTS = { sql: '', drizzle: ' through Drizzle', socket: ' without `shortLived`' };
const TASKS = { read: 'Read', write: 'Write' };
const WORKLOADS = {
  native: "An insert into the object's own SQLite, without an index",
  lone: 'An insert of 100 bytes, 1 client',
  concurrent: 'The same, 16 clients',
  sparse: 'The same, one every 2 s',
  socket: 'The same, 1 client without `shortLived`',
  large: 'An insert of 5 KB, 1 client',
  'brief-write': 'An insert that wakes a hibernated database',
  'brief-read': 'A read that wakes a hibernated database',
};

export const EDGE = {
  'edge-requests'(from) {
    const rows = [];
    for (const [client, how] of Object.entries(CLIENTS)) {
      for (const [task, what] of Object.entries(TASKS)) {
        for (const clients of [1, 16]) {
          const { rate, toNative, toD1 } = from('edge').get(`${client} ${task} ${clients}`);
          rows.push([
            `${what}${how}, ${count(clients, 'client')}`,
            number(rate, 2),
            ratio(toNative),
            ratio(toD1),
          ]);
        }
      }
    }
    return [
      table(['Request', 'Per second', "Ratio to the object's SQLite", 'Ratio to local D1'], rows),
    ];
  },
  'edge-rows': (from) => [
    table(
      ['Request', 'Rows written'],
      Object.entries(WORKLOADS).map(([name, label]) => [
        label,
        number(from('edge').get(`rows ${name}`).rows, 2),
      ]),
    ),
  ],
};
