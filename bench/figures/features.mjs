/** The other regions of the benchmark page. Each returns its paragraphs. `render.mjs` describes `from`. */
import { count, duration, number, ratio, table } from './format.mjs';

const FORMS = {
  'Under the write lock': 'lock',
  'Callback that ignores the new id': 'callback',
  'Callback that reads the id': 'callback, reads its id',
  'The same with a sequence': 'sequence, reads its id',
  'Callback on one hot row': 'callback, one hot row',
  '`begin` and a retry loop that ignores the id': 'begin and retry',
  '`begin` and a retry loop that reads the id': 'begin and retry, reads its id',
  'A retry loop over HTTP': 'HTTP and retry',
  "A retry loop over libSQL's protocol": 'libSQL and retry',
};
const ENCRYPTED = {
  'INSERTs per second, 1 caller': 'writes/s, 1 caller',
  'INSERTs per second, 64 callers': 'writes/s, 64 callers',
  'Cached reads per second': 'cached reads/s',
  'Cold scan, MiB/s': 'cold scan, MiB/s',
  'Restart, ms': 'restart, ms',
};
const TENANT_FILES = {
  '`existsSync`, one node': 'one node: existsSync of a missing path / original',
  '`existsSync`, client': 'client: existsSync of a missing path / original',
  '`existsSync`, client in an outage': 'outage: existsSync of a missing path / original',
  'Open, point read and close, one node': 'one node: open, point read and close / original',
  'Open, point read and close, client': 'client: open, point read and close / original',
  'Reopening in a new process, client': 'client: reopen after a restart, large / empty',
  'Reopening after an eviction, client': 'client: reopen after an eviction, large / empty',
};
const LIVE_WRITES = {
  "UPDATE, a query's rows are adjacent": 'adjacent update',
  'UPDATE, they are scattered': 'scattered update',
  'INSERT, adjacent': 'adjacent append',
  'INSERT, scattered': 'scattered append',
  'UPDATE, only 10 queries': 'few update',
  'UPDATE, 50 queries that scan the table': 'scans update',
};
const RESTORES = {
  'Into a new data directory': 'restore into a folder',
  'Into a running node that lacks 1,000 rows': 'running node, 1,000 rows deleted',
  'Into a running node that is empty': 'running node that is empty',
};

/** `labels` maps each row's label to the name of its record. */
function rowsOf(section, labels, cellsOf) {
  return Object.entries(labels).map(([label, name]) => [label, ...cellsOf(section.get(name))]);
}

function capitalized(text) {
  return text[0].toUpperCase() + text.slice(1);
}

function vectorTable(section, rows) {
  const systems = {
    Quorlite: `quorlite ${rows}`,
    'PGlite with HNSW': `pglite ${rows}`,
    'sqlite-vec': `sqlite-vec ${rows}`,
  };
  return table(
    [
      count(rows, 'row'),
      'Recall',
      'Query',
      'Index build',
      'Index, MiB',
      'Exact scan',
      'Inserts per second',
    ],
    rowsOf(section, systems, ({ recall, ms, indexSeconds, indexBytes, scanMs, inserts }) => [
      ...(recall === undefined
        ? ['', '', '', '']
        : [
            recall.toFixed(3),
            duration(ms),
            duration(1000 * indexSeconds),
            number(indexBytes / 2 ** 20, 2),
          ]),
      duration(scanMs),
      number(inserts),
    ]),
  );
}

export const FEATURES = {
  'driver-start': (from) => [
    table(
      ['Program', 'Time', 'Peak memory, MiB'],
      rowsOf(
        from('driver-start'),
        {
          'better-sqlite3': 'original',
          'Quorlite as one node': 'one node',
          'Quorlite as a client': 'client',
        },
        ({ ms, mib }) => [duration(ms), number(Math.round(mib))],
      ),
    ),
  ],
  'driver-files': (from) => [
    table(
      ['Operation', 'CPU time', 'Baseline', 'Ratio'],
      rowsOf(from('driver-files'), TENANT_FILES, ({ ours, base, value }) => [
        duration(ours / 1000),
        duration(base / 1000),
        ratio(value),
      ]),
    ),
  ],
  contention: (from) => [
    table(
      [
        `Form, with ${from('contention').option('clients')} clients`,
        'Per second',
        'Ratio to the lock',
        'Attempts per commit',
      ],
      rowsOf(from('contention'), FORMS, (form) => [
        number(form.rate),
        ratio(form.ratio),
        form.attempts.toFixed(2),
      ]),
    ),
  ],
  leases(from) {
    const { get, option } = from('leases');
    const cells = (msOf) =>
      ['loopback', 'regions'].flatMap((where) =>
        ['without', 'with'].map((leases) => duration(msOf(where, leases))),
      );
    const reads = (id) =>
      cells((where, leases) => get(`${where}: node ${id} ${leases} leases: read / stale read`).p50);
    const pause = get('loopback: pause after a holder is killed / lease').ms;
    return [
      table(
        ['Median', 'Loopback, without', 'With leases', 'Regions, without', 'With leases'],
        [
          ['Linearizable point read at the leader', ...reads(1)],
          ['At the near follower', ...reads(2)],
          ['At the far follower', ...reads(3)],
          [
            'Write at the leader',
            ...cells((where, leases) => get(`${where}: write ${leases} leases, median ms`).value),
          ],
        ],
      ),
      `With \`readLeaseMs: ${option('lease-ms')}\`, killing a lease holder pauses writes for ${duration(pause)}.`,
    ];
  },
  live(from) {
    const { get, option } = from('live');
    const polls = get('polls');
    return [
      table(
        [`One write under ${number(option('subscribers'))} queries`, 'Reruns', 'CPU time'],
        rowsOf(from('live'), LIVE_WRITES, (row) => [number(row.runs), duration(row.ms)]),
      ),
      `In addition, the idle polls of 1,000 remote subscribers take ${duration(polls.ms)} of CPU time per second.`,
    ];
  },
  databases: (from) => [
    table(
      ['Callers', 'INSERTs per second into one database', 'Into 100 databases', 'Ratio'],
      [1, 16, 64, 1024].map((callers) => {
        const row = from('databases').get(`INSERTs per second, ${callers} callers`);
        return [
          number(callers, 4),
          number(row.main),
          number(row['100 databases']),
          ratio(row.ratio),
        ];
      }),
    ),
  ],
  neighbour(from) {
    const { get, option, names } = from('neighbour');
    const loads = names.filter((name) => name.startsWith('beside '));
    const total = (field) => loads.reduce((sum, name) => sum + get(name)[field], 0);
    return [
      `Each row times ${option('samples')} writes and as many reads, shown as write / read. The whole run had ${count(total('failed calls'), 'failed call')} and ${count(total('elections'), 'election')}.`,
      table(
        [
          "The busy tenant's load",
          'Median as a multiple of idle',
          'p99 as a multiple of idle',
          'p99, ms',
        ],
        loads.map((name) => [
          capitalized(name.slice('beside '.length)).replace(/writeSteps|readMs/, '`$&`'),
          ...['median ratio', 'p99 ratio', 'p99 ms'].map((field) =>
            ['write', 'read'].map((kind) => ratio(get(`${kind} ${name}`)[field])).join(' / '),
          ),
        ]),
      ),
    ];
  },
  move(from) {
    const { get, option } = from('move');
    const { seconds, longestGapMs } = get('move');
    return [
      `Moving ${option('mib')} MiB between two clusters of three nodes, under ${option('rate')} writes per second, takes ${duration(1000 * seconds)}. The longest time without an acknowledged write is ${duration(longestGapMs)}.`,
    ];
  },
  encryption: (from) => [
    table(
      [
        `One server; ${from('encryption').option('mib')} MiB for the scan and the restart`,
        'Without a key',
        'With a key',
        'With / without',
      ],
      rowsOf(from('encryption'), ENCRYPTED, (row) => [
        number(row.plain),
        number(row.encrypted),
        ratio(row.ratio),
      ]),
    ),
  ],
  'encryption-browser'(from) {
    const { get, names } = from('encryption-browser');
    return [
      table(
        ['Chromium with OPFS', 'Speed with a key, relative to without'],
        names.map((name) => [name.replace('opfs: ', ''), ratio(get(name).ratio)]),
      ),
    ];
  },
  browser: (from) => [
    table(
      ['Compression', 'Download, KB', 'Of which SQLite, KB', 'First result', 'On a second visit'],
      rowsOf(from('browser'), { gzip: 'gzip', Brotli: 'br' }, (row) => [
        number(row.all / 1000),
        number(row.wasm / 1000),
        duration(row.firstMs),
        duration(row.secondMs),
      ]),
    ),
  ],
  'durable-objects': (from) => [
    table(
      ['Cold start', 'CPU time to the first response'],
      rowsOf(
        from('durable-objects'),
        {
          'An empty Worker': 'a Worker that says hello',
          'A read of a new database': 'a database, first start, a read',
          'A read of an existing database': 'a database, a later start, a read',
        },
        ({ cpuMs }) => [duration(cpuMs)],
      ),
    ),
  ],
  import(from) {
    const { get, option } = from('import');
    const { bytes, seconds } = get('events.db');
    return [
      `Importing a SQLite file of ${count(option('rows'), 'row')} (${number(bytes / 1e6, 2)} MB) into three nodes takes ${duration(1000 * seconds)}, which is ${number(option('rows') / seconds, 2)} rows per second.`,
    ];
  },
  restore: (from) => [
    table(
      [`Restoring an encrypted backup of ${from('restore').option('mib')} MiB`, 'Time'],
      rowsOf(from('restore'), RESTORES, ({ seconds }) => [duration(1000 * seconds)]),
    ),
  ],
  'large-statements'(from) {
    const { get, option, names } = from('large-statements');
    return [
      table(
        [`Statement on ${count(option('rows'), 'row')}`, 'Quorlite', '`sqlite3`', 'Speed ratio'],
        names.map((name) => {
          const { ms, nativeMs } = get(name);
          return [capitalized(name), duration(ms), duration(nativeMs), ratio(nativeMs / ms)];
        }),
      ),
    ];
  },
  'slow-link': (from) => [
    table(
      ['Transfer', 'Rate as a share of a plain TCP copy', 'A small read beside it, p90'],
      ['write', 'read', 'export'].map((kind) => [
        capitalized(kind),
        ratio(from('slow-link').get(`mobile: ${kind} rate / TCP copy`).value),
        duration(from('slow-link').get(`mobile: small read beside ${kind}, p90 ms`).value),
      ]),
    ),
  ],
  vectors(from) {
    const section = from('vectors');
    const sizes = new Set(section.names.map((name) => Number(name.split(' ')[1])));
    return [...sizes].map((rows) => vectorTable(section, rows));
  },
};
