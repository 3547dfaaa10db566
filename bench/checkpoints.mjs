/**
 * Measures the write amplification and file count of checkpoints, using the snapshot store on
 * in-memory files. The results are counts, so they are the same on every machine.
 *
 *     npm run build && node bench/checkpoints.mjs [--mib 64] [--json]
 */
import { createSnapshotStore } from '../dist/src/storage/checkpoint/snapshot-store.js';
import { createFaultyFolder } from '../dist/src/storage/faulty-folder.js';
import { createMemoryFolder } from '../dist/src/storage/memory-folder.js';
import { EMPTY_MEMBERSHIP } from '../dist/src/wire/membership.js';

const PAGE_SIZE = 4096;
const MIB = 1024 * 1024;
const at = process.argv.indexOf('--mib');
const mib = at < 0 ? 64 : Number(process.argv[at + 1]);
const pageCount = (mib * MIB) / PAGE_SIZE;
const bytes = new Uint8Array(PAGE_SIZE).fill(1);

/** Seeded random numbers in [0, 1) (mulberry32). */
function seededRandom(seed) {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4294967296;
  };
}

/** Page access patterns. `share` is the fraction of pages changed between two checkpoints. */
const LOADS = [
  { name: 'anywhere', share: 1 / 128, page: (random) => Math.floor(random() * pageCount) },
  { name: 'anywhere', share: 1 / 1024, page: (random) => Math.floor(random() * pageCount) },
  {
    name: 'one after the other',
    share: 1 / 128,
    page: (_random, count) => count % pageCount,
  },
  {
    name: 'nine in ten within a twentieth',
    share: 1 / 128,
    page: (random) => Math.floor(random() * (random() < 0.9 ? pageCount / 20 : pageCount)),
  },
];

function cutOf(index, since, pages) {
  return {
    meta: {
      index,
      term: 1,
      membership: EMPTY_MEMBERSHIP,
      pageCount,
      pageHash: '0'.repeat(16),
      engine: '',
      wall: 0,
      elapsed: 0,
    },
    since,
    pages: Int32Array.from([...pages].sort((a, b) => a - b)),
    page: () => ({ bytes, hashLo: 1, hashHi: 1 }),
    sections: [],
    release() {},
  };
}

/** Writes checkpoints until the changed bytes add up to the database size. */
async function measure({ name, share, page }) {
  let written = 0;
  const folder = createFaultyFolder(
    createMemoryFolder({ later: queueMicrotask }),
    ({ kind, length }) => {
      if (kind === 'write') written += length;
      return null;
    },
  );
  const store = createSnapshotStore({ folder });
  store.open();
  const random = seededRandom(7);
  const take = (cut) =>
    new Promise((resolve, reject) =>
      store.write(cut, queueMicrotask, (error) => (error ? reject(error) : resolve())),
    );
  await take(
    cutOf(
      1,
      0,
      Array.from({ length: pageCount }, (_, i) => i + 1),
    ),
  );
  const base = written;
  const counts = { changed: 0, files: 0, largest: 0, chosen: 0 };
  let index = 1;
  while (counts.changed < pageCount) {
    const pages = new Set();
    while (pages.size < pageCount * share) pages.add(1 + page(random, counts.chosen++));
    const before = written;
    await take(cutOf(index + 1, index, pages));
    index++;
    counts.changed += pages.size;
    counts.largest = Math.max(counts.largest, written - before);
    const reader = store.read();
    counts.files = Math.max(counts.files, reader.files.length);
    reader.close();
  }
  return {
    load: name,
    changedMiB: share * mib,
    perByte: (written - base) / (counts.changed * PAGE_SIZE),
    files: counts.files,
    wholeTimes: (written - base) / base,
    onDisk: store.bytes / base,
  };
}

const rows = [];
for (const load of LOADS) rows.push(await measure(load));
if (process.argv.includes('--json')) {
  process.stdout.write(`${JSON.stringify({ mib, rows }, null, 2)}\n`);
} else {
  process.stdout.write(`A database of ${mib} MiB, until the changes add up to its size.\n\n`);
  process.stdout.write(
    '| access pattern | MiB per checkpoint | written per byte changed | max files | on disk |\n|---|---|---|---|---|\n',
  );
  for (const { load, changedMiB, perByte, files, onDisk } of rows) {
    process.stdout.write(
      `| ${load} | ${changedMiB} | ${perByte.toFixed(1)} | ${files} | ${onDisk.toFixed(2)} |\n`,
    );
  }
}
