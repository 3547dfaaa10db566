/**
 * Compiles `../sqlite3-fast.wasm`. The file is committed, so this script is needed only to change
 * it. The build is reproducible on Debian 12 with Cargo and the packages in `TOOLS` of `toolchain.mjs`:
 *
 *     apt-get install --no-install-recommends clang-22 lld-22 libclang-rt-22-dev-wasm32 wasi-libc
 *     node wasm/fast/build/build.mjs --check    # compares with the committed file
 *     node wasm/fast/build/build.mjs            # writes the file, and the SHA-256 of it and its sources
 *
 * `--out FILE -- -O3` builds a variant for `bench/engine-builds.mjs`.
 */
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { buildModule, CLANG, requiredExports, SQLITE } from './toolchain.mjs';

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

/** Replacements in SQLite's source, which make it call the functions in the headers beside this file. */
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
  [
    'memcpy(pDest->z, zData, len);\n        pDest->z[len] = 0;\n        pDest->z[len+1] = 0;',
    'copyTerminated(pDest->z, pDest->szMalloc, zData, len);',
  ],
  before(
    'while( (c = Utf8Read(zPattern))!=0 ){',
    'skipEqualPrefix(&zPattern, &zString, matchAll, MIN(matchOther, 0x80));',
  ),
  after('u64 sqlite3Get8byte(const u8 *p){', 'return loadBigEndian(p);'),
  // Indirect calls are slow, so these two inline their usual targets.
  before(
    'return pColl->xCmp(pColl->pUser,pMem1->n,pMem1->z,pMem2->n,pMem2->z);',
    'if( pColl->xCmp==sqlite3BinaryCompare )',
    '  return compareText((u8*)pMem1->z, pMem1->n, (u8*)pMem2->z, pMem2->n);',
  ),
  after(
    'u32 sqlite3BtreePayloadSize(BtCursor *pCur){',
    'if( pCur->info.nSize==0 && pCur->pPage->xParseCell==btreeParseCellPtr ){',
    '  pCur->curFlags |= BTCF_ValidNKey;',
    '  [[clang::always_inline]] btreeParseCellPtr(pCur->pPage, findCell(pCur->pPage, pCur->ix), &pCur->info);',
    '  return pCur->info.nPayload;',
    '}',
  ),
  // Unrolls the loop over a record's header for up to four columns before the requested one.
  after(
    'zEndHdr = zData + aOffset[0];',
    'do{',
    `if( (u32)i>=p2 || zHdr+1>=zEndHdr || zHdr[0]>=0x80 ) break; \
    offset64 += sqlite3VdbeOneByteSerialTypeLen(pC->aType[i] = *zHdr++); \
    aOffset[++i] = (u32)offset64;`.repeat(4),
    '}while( 0 );',
  ),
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

buildModule({
  committed: beside('../sqlite3-fast.wasm'),
  downloads: [MATH],
  edits: () => EDITS,
  commands,
  sources: readdirSync(beside('.'))
    .filter((name) => /\.(c|h|mjs)$/.test(name))
    .sort()
    .map((name) => `build/${name}`),
});

/** `flags` apply only to SQLite's own source. */
function commands(flags) {
  const exported = [
    ...requiredExports(),
    'sharePageCache',
    'chargeFunctions',
    'readRow',
    'rowBytes',
  ].filter((name) => name !== 'memory');
  return [
    [...CLANG, ...FOR_SPEED, ...flags, '-iquote', SQLITE.folder, '-c', beside('metered.c')],
    [
      ...CLANG,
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
    ],
  ];
}

function before(anchor, ...code) {
  return [anchor, [...code, anchor].join(' ')];
}

function after(anchor, ...code) {
  return [anchor, [anchor, ...code].join(' ')];
}

function beside(name) {
  return fileURLToPath(new URL(name, import.meta.url));
}
