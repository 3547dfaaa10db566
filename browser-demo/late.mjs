/**
 * Takes out of the worker's script what a run needs only after its first leader. Each module below is replaced by one
 * whose exports are unset until `src/sim/rest.ts` is loaded; then they are those of the real module, for every importer.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** Of what they export functions, classes, objects and lists are late: whoever uses one too early fails loudly. Numbers are there. */
const LATE = [
  // What visitors do.
  'browser-demo/src/sim/acts.ts',
  // Statements, and what they answer.
  'src/state-machine/database/batch.ts',
  'src/state-machine/database/commands.ts',
  'src/state-machine/database/entry-work.ts',
  'src/state-machine/database/errors.ts',
  'src/state-machine/database/long-text.ts',
  'src/state-machine/database/execute.ts',
  'src/state-machine/database/foreign-keys.ts',
  'src/state-machine/database/names.ts',
  'src/state-machine/database/params.ts',
  'src/state-machine/database/savepoint.ts',
  'src/state-machine/database/script.ts',
  'src/state-machine/database/txn.ts',
  'src/state-machine/database/vacuum.ts',
  'src/state-machine/due-heap.ts',
  'src/state-machine/module-records.ts',
  'src/state-machine/modules.ts',
  'src/state-machine/pragmas.ts',
  'src/state-machine/reads/constraints.ts',
  'src/state-machine/reads/cursor.ts',
  'src/state-machine/reads/detached.ts',
  'src/state-machine/reads/read-errors.ts',
  'src/state-machine/reads/read-tables.ts',
  'src/state-machine/refusal-hints.ts',
  'src/state-machine/rehearsal.ts',
  'src/state-machine/rewording.ts',
  'src/state-machine/sessions/session.ts',
  'src/state-machine/sql-text.ts',
  'src/state-machine/validate.ts',
  'src/state-machine/well-formed.ts',
  'src/wire/executed-entry.ts',
  'src/wire/long-result.ts',
  'src/wire/long-text.ts',
  'src/wire/result.ts',
  'src/wire/value.ts',
  'src/wire/sqlite-codes.ts',
  'wasm/sqlite/errors.ts',
  'wasm/sqlite/linear-bytes.ts',
  'wasm/sqlite/numbered.ts',
  'wasm/sqlite/ordinary.ts',
  'wasm/sqlite/page-hash.ts',
  'wasm/sqlite/readers.ts',
  'wasm/sqlite/sql-text.ts',
  'wasm/sqlite/text.ts',
  'wasm/sqlite/writer.ts',
  'src/modules/arguments.ts',
  'src/modules/content.ts',
  'src/modules/operations.ts',
  'src/modules/states.ts',
  'src/modules/cache/operations.ts',
  'src/modules/cache/state.ts',
  'src/modules/counters/operations.ts',
  'src/modules/counters/state.ts',
  'src/modules/locks/held.ts',
  'src/modules/locks/operations.ts',
  'src/modules/locks/state.ts',
  'src/modules/topics/group-operations.ts',
  'src/modules/topics/groups.ts',
  'src/modules/topics/operations.ts',
  'src/modules/topics/order.ts',
  'src/modules/topics/pages.ts',
  'src/modules/topics/state.ts',
  // What a leader says, and what comes back.
  'src/node/in-turns.ts',
  'src/node/writes/write-errors.ts',
  'src/raft/follower.ts',
  'src/transport/parts.ts',
  // Checkpoints, and snapshots to and from peers.
  'src/state-machine/export.ts',
  'src/storage/checkpoint/block-file.ts',
  'src/storage/checkpoint/check-rest.ts',
  'src/storage/checkpoint/content.ts',
  'src/storage/checkpoint/generation.ts',
  'src/storage/checkpoint/images.ts',
  'src/storage/checkpoint/manifest.ts',
  'src/storage/checkpoint/merge-plan.ts',
  'src/storage/checkpoint/reader.ts',
  'src/storage/checkpoint/receiver.ts',
  'src/storage/checkpoint/slices.ts',
  'src/storage/checkpoint/source.ts',
  'src/storage/checkpoint/write-data-file.ts',
  'wasm/page-store/cached/store.ts',
  'wasm/page-store/scratch.ts',
  // What operators ask for, and damaged disks.
  'src/node/admin.ts',
  'src/node/reads/listener-turns.ts',
  'src/node/reads/module-reads.ts',
  'src/node/live/tracked-reads.ts',
  'src/node/observers/feed.ts',
  'src/node/reports/log-page.ts',
  'src/node/reports/metrics.ts',
  'src/node/recovery/remedy.ts',
  'src/node/shutdown.ts',
  'src/node/transactions/gate.ts',
  'src/node/volatile/caches.ts',
  'src/storage/file-log/recover.ts',
  'src/storage/file-log/salvage.ts',
  'src/storage/file-log/seal.ts',
];
const WORKER = 'browser-demo/src/sim/worker.ts';
const REST = 'browser-demo/src/sim/rest.ts';

/** A number would be taken for another one while it is unset. */
const NUMBERS = /^export const \w+(: number)? = [\dx_ *]+;$/gm;

/** The plugin for esbuild; `root` is the repository's folder. */
export function late(root) {
  const files = LATE.map((path) => join(root, path));
  const early = importedBy(join(root, WORKER), files);
  return {
    name: 'late',
    setup(build) {
      build.onResolve({ filter: /^\..*\.ts$/ }, ({ path, resolveDir, importer }) => {
        const file = resolve(resolveDir, path);
        // Among themselves, and for what only they import, they are what they are.
        if (!files.includes(file) || !early.has(importer)) return null;
        return { path: file, namespace: 'unset' };
      });
      build.onResolve({ filter: /^unset:/ }, ({ path }) => {
        return { path: path.slice('unset:'.length), namespace: 'unset' };
      });
      build.onLoad({ filter: /./, namespace: 'unset' }, ({ path }) => ({
        contents: unset(path),
        loader: 'ts',
      }));
      build.onLoad({ filter: /rest\.ts$/ }, ({ path }) => {
        return path === join(root, REST) ? { contents: files.map(set).join('\n') } : null;
      });
    },
  };
}

/** A file and all that it imports at once, up to the late ones. */
function importedBy(entry, lateFiles) {
  const found = new Set([entry]);
  for (const file of found) {
    const imports = readFileSync(file, 'utf8').matchAll(
      /^(?:im|ex)port [{*][^;]*? from '(\..*\.ts)'/gm,
    );
    for (const [, path] of imports) {
      const next = resolve(file, '..', path);
      if (!lateFiles.includes(next)) found.add(next);
    }
  }
  return found;
}

function unset(file) {
  const names = exportsOf(file).join(', ');
  const numbers = readFileSync(file, 'utf8').match(NUMBERS) ?? [];
  return `${numbers.join('\n')}
    export let ${names};
    export const set = (...real) => { [${names}] = real; };`;
}

function set(file, number) {
  const names = exportsOf(file);
  const renamed = names.map((name) => `${name} as ${name}${number}`).join(', ');
  const real = names.map((name) => `${name}${number}`).join(', ');
  return `import { ${renamed} } from ${JSON.stringify(file)};
    import { set as set${number} } from ${JSON.stringify(`unset:${file}`)};
    set${number}(${real});`;
}

function exportsOf(file) {
  const found = readFileSync(file, 'utf8').matchAll(
    /^export (class|function\*?|const) (\w+)(.*)/gm,
  );
  const late = [...found].filter(([line]) => !line.match(NUMBERS));
  return late.map(([, kind, name, rest]) => {
    // What is neither would be taken for a value that it is not.
    if (kind === 'const' && !/^(: .*)? = [{[]|^: .*\[\] = /.test(rest))
      throw new Error(`${name} cannot be late: ${file}`);
    return name;
  });
}
