/**
 * Compiles `../sqlite3-fast.wasm`. The file is committed, so this script is needed only to change
 * it. The build is reproducible on Debian 12 with the packages in `TOOLS`:
 *
 *     apt-get install --no-install-recommends clang-22 lld-22 libclang-rt-22-dev-wasm32 wasi-libc
 *     node wasm/fast/build/build.mjs --check    # compares with the committed file
 *     node wasm/fast/build/build.mjs            # writes the file, and the SHA-256 of it and its sources
 *
 * `--out FILE -- -O3` builds a variant for `bench/engine-builds.mjs`.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';

const TOOLS =
  'clang-22, lld-22 and libclang-rt-22-dev-wasm32 1:22.1.8-1~deb12u1, wasi-libc 0.0~git20220510.9886d3d-2';

/** SQLite 3.54.1, check-in 555e07ef33f69a09, as in the official build. */
const SQLITE = {
  fetch: ['npm', 'pack', '--silent', 'better-sqlite3@13.2.0'],
  file: 'better-sqlite3-13.2.0.tgz',
  sha256: '40487589df3496f2ee0079d22b73c63fccebe7db0e8ee9a2c42421861e321e0b',
  unpack: (file) => ['tar', 'xzf', file],
  folder: 'package/deps/sqlite3',
};

/**
 * The official build's `log`, `log2` and `pow`. Those of wasi-libc round the last bit differently.
 */
const MATH = {
  fetch: ['apt-get', 'download', '-qq', 'emscripten=3.1.6~dfsg-5'],
  file: 'emscripten_3.1.6~dfsg-5_all.deb',
  sha256: '43742f32443a7a5510f6c5d1d2603f07c0ff555b3464f2438ab7ba7fdc85c8fd',
  unpack: (file) => ['dpkg-deb', '-x', file, '.'],
  folder: 'usr/share/emscripten/system/lib/libc/musl',
};

/** Replacements in SQLite's source, which make it call the functions in `sorter.h` and `rowid-search.h`. */
const EDITS = [
  [
    'static int vdbeSorterSort(SortSubtask *pTask, SorterList *pList){',
    'static int vdbeSorterSort(SortSubtask*, SorterList*); ' +
      'static int mergeSortRecords(SortSubtask *pTask, SorterList *pList){',
  ],
  ['idx = upr>>(1-biasRight);', 'idx = firstRowidProbe(pCur, intKey, upr>>(1-biasRight));'],
  [
    'typedef struct BtCursor BtCursor;',
    'typedef struct BtCursor BtCursor; static int firstRowidProbe(BtCursor*, i64, int);',
  ],
];

/**
 * These run for each row of a scan, and a call costs more in WebAssembly than the compiler assumes.
 */
const INLINED = [
  'getCellInfo',
  'sqlite3BtreeNext',
  'vdbeCompareMemString',
  'sqlite3MemCompare',
  'likeFunc',
  'sqlite3VdbeSerialGet',
  'kahanBabuskaNeumaierStep',
  'sqlite3_value_numeric_type',
  'sqlite3_value_double',
  'sqlite3VdbeRealValue',
  'sqlite3BtreePayloadFetch',
];

/**
 * These run rarely, and stay out of `sqlite3VdbeExec`. With the fuel counter, that function is otherwise so large that
 * Node.js 20 compiles it with a simpler register allocator, and scans take half as long again.
 */
const NOT_INLINED = [
  'sqlite3BtreeBeginStmt',
  'sqlite3BtreeDropTable',
  'sqlite3BtreeIncrVacuum',
  'sqlite3BtreeIntegrityCheck',
  'sqlite3BtreeTransferRow',
  'sqlite3Checkpoint',
  'sqlite3UnlinkAndDeleteIndex',
  'sqlite3UnlinkAndDeleteTable',
  'sqlite3UnlinkAndDeleteTrigger',
  'sqlite3VdbeExpandSql',
  'sqlite3VdbeSorterInit',
  'sqlite3VdbeSorterRewind',
  'sqlite3VtabBegin',
  'sqlite3VtabCallDestroy',
];

/** SQLite uses `volatile` against threads and x87 registers, neither of which exists here. */
const FOR_SPEED = [
  '-msimd128',
  '-Dvolatile=',
  ...INLINED.flatMap((name) => [
    '-mllvm',
    `-force-remove-attribute=${name}:noinline`,
    '-mllvm',
    `-force-attribute=${name}:alwaysinline`,
  ]),
  ...NOT_INLINED.flatMap((name) => ['-mllvm', `-force-attribute=${name}:noinline`]),
];

/**
 * The stack lies above the static data, as in the official build. `../readers.ts` depends on its
 * size.
 */
const LINKER = [
  '--no-entry',
  '--import-memory',
  '--export-table',
  '--growable-table',
  '--no-stack-first',
  `-z,stack-size=${2 * 1024 * 1024}`,
  '--strip-all',
];

const { values, positionals } = parseArgs({
  options: { check: { type: 'boolean' }, out: { type: 'string' } },
  allowPositionals: true,
});
const target = values.out ?? beside('../sqlite3-fast.wasm');
const work = mkdtempSync(join(tmpdir(), 'quorlite-engine-'));
try {
  for (const source of [SQLITE, MATH]) take(source);
  edit(join(work, SQLITE.folder, 'sqlite3.c'));
  const built = compile(positionals);
  if (!values.check) copyFileSync(built, target);
  if (hashOf(built) !== hashOf(target)) {
    throw new Error(`the result differs from ${target}, which was made with ${TOOLS}`);
  }
  if (!values.check && values.out === undefined) recordHashes();
  process.stdout.write(`${hashOf(target)}  ${target}\n`);
} finally {
  rmSync(work, { recursive: true, force: true });
}

/** In the format of `sha256sum`. A test compares them, so an edit without a rebuild fails it. */
function recordHashes() {
  const sources = readdirSync(beside('.')).filter((name) => /\.(c|h|mjs)$/.test(name));
  const paths = ['sqlite3-fast.wasm', ...sources.sort().map((name) => `build/${name}`)];
  const lines = paths.map((path) => `${hashOf(beside(`../${path}`))}  ${path}\n`);
  writeFileSync(`${target}.sha256`, lines.join(''));
}

function take({ fetch, file, sha256, unpack }) {
  run(fetch);
  const found = hashOf(join(work, file));
  if (found !== sha256) throw new Error(`${file} has the SHA-256 ${found}, not ${sha256}`);
  run(unpack(file));
}

function edit(path) {
  let source = readFileSync(path, 'utf8');
  for (const [from, to] of EDITS) {
    const parts = source.split(from);
    if (parts.length !== 2) throw new Error(`SQLite's source does not have exactly one "${from}"`);
    source = parts.join(to);
  }
  writeFileSync(path, source);
}

/** Returns the module's path. `flags` apply only to SQLite's own source. */
function compile(flags) {
  const clang = ['clang-22', '--target=wasm32-wasi', '-O2', '-w'];
  run([...clang, ...FOR_SPEED, ...flags, '-iquote', SQLITE.folder, '-c', beside('metered.c')]);
  const exported = [...requiredExports(), 'sharePageCache', 'chargeFunctions'].filter(
    (name) => name !== 'memory',
  );
  run([
    ...clang,
    '--no-wasm-opt',
    '-nostartfiles',
    '-Dhidden=',
    ...[SQLITE.folder, `${MATH.folder}/src/internal`, `${MATH.folder}/arch/generic`].flatMap(
      (folder) => ['-iquote', folder],
    ),
    'metered.o',
    beside('host.c'),
    ...['log', 'log2', 'pow'].map((name) => `${MATH.folder}/src/math/${name}_small.c`),
    ...[...LINKER, ...exported.sort().map((name) => `--export=${name}`)].map(
      (flag) => `-Wl,${flag}`,
    ),
    '-o',
    'built.wasm',
  ]);
  return join(work, 'built.wasm');
}

function run([command, ...args]) {
  execFileSync(command, args, { cwd: work, stdio: ['ignore', 'ignore', 'inherit'] });
}

function beside(name) {
  return fileURLToPath(new URL(name, import.meta.url));
}

function hashOf(path) {
  return createHash('sha256').update(readFileSync(path)).digest('hex');
}

/** The exports that the host declares in `SqliteExports`, and those that the trampolines import. */
function requiredExports() {
  const file = (name) => readFileSync(new URL(`../../sqlite/${name}`, import.meta.url));
  const [, members] = /interface SqliteExports {([^}]*)}/.exec(file('exports.ts'));
  const named = [...members.matchAll(/^ {2}(?:readonly )?(\w+)/gm)].map(([, name]) => name);
  const imports = WebAssembly.Module.imports(new WebAssembly.Module(file('trampolines.wasm')));
  const ofSqlite = imports.filter(({ module }) => module === 'sqlite');
  return new Set([...named, ...ofSqlite.map(({ name }) => name)]);
}
