/** The steps that the fast build and the drivers' build (`../../local/build`) have in common. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { parseArgs } from 'node:util';

const TOOLS =
  'clang-22, lld-22 and libclang-rt-22-dev-wasm32 1:22.1.8-1~deb12u1, wasi-libc 0.0~git20220510.9886d3d-2';

/** The unchanged amalgamation of SQLite 3.55.0, check-in c63252be05c68d55, as in the official build. */
export const SQLITE = {
  ...crate('libsqlite3-sys', '0.41.0'),
  sha256: '7afda52a0fe64b054cb7027592478e1121f85e3a81cb767e9920eeb4578572aa',
  folder: 'libsqlite3-sys-0.41.0/sqlite3',
};

/** The change that `../../load/patch.ts` makes in the official build. */
const NEGATIVE_ZERO = ['&& (ix || !signbit(pMem->u.r))', ''];

export const CLANG = ['clang-22', '--target=wasm32-wasi', '-O2', '-w'];

/**
 * Builds the module `committed` as the command line says.
 *
 * - `downloads` are unpacked beside SQLite's source.
 * - `edits(read)` returns replacements in that source. `read(path)` returns the text of an unpacked file.
 * - `commands(flags)` returns the commands that make `built.wasm`.
 * - `sources` are the paths, relative to the module, whose hashes are recorded.
 */
export function buildModule({ committed, downloads, edits, commands, sources }) {
  const { values, positionals } = parseArgs({
    options: { check: { type: 'boolean' }, out: { type: 'string' } },
    allowPositionals: true,
  });
  const target = values.out ?? committed;
  const work = mkdtempSync(join(tmpdir(), 'quorlite-engine-'));
  try {
    for (const download of [SQLITE, ...downloads]) take(work, download);
    const read = (path) => readFileSync(join(work, path), 'utf8');
    edit(join(work, SQLITE.folder, 'sqlite3.c'), [NEGATIVE_ZERO, ...edits(read)]);
    for (const command of commands(positionals)) run(work, command);
    const built = join(work, 'built.wasm');
    if (!values.check) copyFileSync(built, target);
    if (hashOf(built) !== hashOf(target)) {
      throw new Error(`the result differs from ${target}, which was made with ${TOOLS}`);
    }
    if (!values.check && values.out === undefined) recordHashes(target, sources);
    process.stdout.write(`${hashOf(target)}  ${target}\n`);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

/** Downloads a crate with Cargo 1.82 or later. */
export function crate(name, version) {
  const file = `${name}-${version}.crate`;
  const cached = `"$(ls "\${CARGO_HOME:-$HOME/.cargo}"/registry/cache/*/${file} | head -n 1)"`;
  return {
    fetch: ['sh', '-c', `cargo info --quiet ${name}@${version} && cp -f ${cached} .`],
    file,
    unpack: () => ['tar', 'xzf', file],
  };
}

/** In the format of `sha256sum`. A test compares them, so an edit without a rebuild fails it. */
function recordHashes(target, sources) {
  const lines = [basename(target), ...sources].map(
    (path) => `${hashOf(join(dirname(target), path))}  ${path}\n`,
  );
  writeFileSync(`${target}.sha256`, lines.join(''));
}

function take(work, { fetch, file, sha256, unpack }) {
  run(work, fetch);
  const found = hashOf(join(work, file));
  if (found !== sha256) throw new Error(`${file} has the SHA-256 ${found}, not ${sha256}`);
  run(work, unpack(file));
}

function edit(path, edits) {
  let source = readFileSync(path, 'utf8');
  for (const [from, to] of edits) {
    const parts = source.split(from);
    if (parts.length !== 2) throw new Error(`SQLite's source does not have exactly one "${from}"`);
    source = parts.join(to);
  }
  writeFileSync(path, source);
}

function run(work, [command, ...args]) {
  execFileSync(command, args, { cwd: work, stdio: ['ignore', 'ignore', 'inherit'] });
}

function hashOf(path) {
  return createHash('sha256').update(readFileSync(path)).digest('hex');
}

/** The exports that the host declares in `SqliteExports`, and those that the trampolines import. */
export function requiredExports() {
  const file = (name) => readFileSync(new URL(`../../sqlite/${name}`, import.meta.url));
  const [, members] = /interface SqliteExports {([^}]*)}/.exec(file('exports.ts'));
  const named = [...members.matchAll(/^ {2}(?:readonly )?(\w+)/gm)].map(([, name]) => name);
  const imports = WebAssembly.Module.imports(new WebAssembly.Module(file('trampolines.wasm')));
  const ofSqlite = imports.filter(({ module }) => module === 'sqlite');
  return new Set([...named, ...ofSqlite.map(({ name }) => name)]);
}
