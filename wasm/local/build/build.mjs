/**
 * Compiles `../sqlite3-drivers.wasm`. The file is committed, so this script is needed only to change it. It needs the
 * tools that `../../fast/build/build.mjs` lists.
 *
 *     node wasm/local/build/build.mjs --check    # compares with the committed file
 *     node wasm/local/build/build.mjs            # writes the file, and the SHA-256 of it and its sources
 *
 * `--out FILE -- -O0` compiles in seconds.
 */
import { fileURLToPath } from 'node:url';
import { buildModule, CLANG, crate, requiredExports, SQLITE } from '../../fast/build/toolchain.mjs';
import { LIMIT_PARSER, parserEdits } from './parser.mjs';

const CRATE = 'sqlite-vec-0.1.9';

/** The crate of sqlite-vec's authors. `../LICENSE` has its licence, which the crate only names. */
const SQLITE_VEC = {
  ...crate('sqlite-vec', '0.1.9'),
  sha256: 'd0ba424237a9a5db2f6071f193319e2b6a32f7f3961debb2fbbfe67067abce3f',
};

const VEC_FLAGS = [
  '-DSQLITE_CORE',
  '-DSQLITE_VEC_OMIT_FS',
  '-DNDEBUG',
  // Its Hamming distance counts the bits of 64-bit words, but a `long` has 32 bits here.
  '-D__builtin_popcountl=__builtin_popcountll',
];

/**
 * Replacements in SQLite's source. The first four turn the two compile options in which the original drivers give
 * different results into options of a connection, which `setDialect` in `drivers.c` sets.
 */
const EDITS = [
  ['u8 nFpDigit;', 'u8 likeSkipsBlobs, hasStandardFtsSyntax; u8 nFpDigit;'],
  // SQLITE_LIKE_DOESNT_MATCH_BLOBS. Its other effects only save a search of an index for BLOBs.
  [
    'struct compareInfo backupInfo;',
    `struct compareInfo backupInfo;
    if( db->likeSkipsBlobs
     && (sqlite3_value_type(argv[0])==SQLITE_BLOB || sqlite3_value_type(argv[1])==SQLITE_BLOB) ){
      sqlite3_result_int(context, 0);
      return;
    }`,
  ],
  // SQLITE_ENABLE_FTS3_PARENTHESIS. The parser of queries does not know its connection.
  [
    'define sqlite3_fts3_enable_parentheses 1',
    'define sqlite3_fts3_enable_parentheses !parsesStandardFtsSyntax',
  ],
  [
    'rc = sqlite3Fts3ExprParse(p->pTokenizer,',
    'parsesStandardFtsSyntax = p->db->hasStandardFtsSyntax; rc = sqlite3Fts3ExprParse(p->pTokenizer,',
  ],
  // The authorizer does not see a name that is bound or computed.
  [
    '/* This is a real ATTACH',
    `if( !mayAttach(zFile) ){
      zErrDyn = sqlite3MPrintf(db, ATTACH_REFUSAL, zFile);
      goto attach_error;
    }
    /* This is a real ATTACH`,
  ],
  // SQLite 3.55 refuses DROP COLUMN beside any running statement, and 3.54 beside none. A program
  // that drops columns while it iterates over the schema must keep working.
  ['sqlite3VdbeAddOp0(v, OP_DbLock);', 'sqlite3VdbeAddOp2(v, OP_DbLock, pTab->tnum, iDb);'],
  [
    'case OP_DbLock: {\n  if( db->nVdbeRead>1 ){',
    'case OP_DbLock: {\n  if( isTableInUse(p, pOp->p1, pOp->p2) ){',
  ],
];

/** The stack lies below the static data, so an overflow traps. All of SQLite's C interface is exported. */
const LINKER = [
  '--no-entry',
  '--import-memory',
  '--export-table',
  '--growable-table',
  '--export-dynamic',
  '--stack-first',
  `-z,stack-size=${4 * 1024 * 1024}`,
  '--strip-all',
];

buildModule({
  committed: beside('../sqlite3-drivers.wasm'),
  downloads: [SQLITE_VEC, LIMIT_PARSER],
  edits: (read) => [...parserEdits(read), ...EDITS],
  commands,
  sources: [
    'build/build.mjs',
    'build/drivers.c',
    'build/options.h',
    'build/parser.mjs',
    '../fast/build/bytes.h',
    '../fast/build/host.c',
    '../fast/build/toolchain.mjs',
  ],
});

/** There is no SIMD, because some virtual machines lack it and no other build could take over. */
function commands(flags) {
  const exported = [...requiredExports()].filter((name) => name !== 'memory').sort();
  return [
    [...CLANG, '-Dvolatile=', ...flags, '-iquote', SQLITE.folder, '-c', beside('drivers.c')],
    [...CLANG, ...VEC_FLAGS, ...flags, '-c', `${CRATE}/sqlite-vec.c`],
    [
      ...CLANG,
      '--no-wasm-opt',
      '-nostartfiles',
      ...['-iquote', SQLITE.folder, 'drivers.o', 'sqlite-vec.o', beside('../../fast/build/host.c')],
      ...[...LINKER, ...exported.map((name) => `--export=${name}`)].map((flag) => `-Wl,${flag}`),
      '-o',
      'built.wasm',
    ],
  ];
}

function beside(name) {
  return fileURLToPath(new URL(name, import.meta.url));
}
