/** Checks that nothing writes data to a file past encryption at rest. The drop-in drivers have their own tests. */
import { expect, test } from 'vitest';
import {
  importsOf,
  listFiles,
  parseSource,
  readSource,
  type Source,
} from '../../support/source.ts';

/** The files that can write to a file directly, and why no stored data is exposed. */
const WRITERS: { readonly [path: string]: string } = {
  'src/tools/cli/config.ts': 'a new configuration file',
  'src/tools/cli/d1/wrangler.ts': 'a temporary configuration for Wrangler',
  'src/tools/cli/dev/tls.ts': "a development cluster's Raft secret and certificate",
  'src/tools/cli/doctor/disk.ts': 'constant bytes that measure a sync',
  'src/tools/cli/export-files.ts': 'the export that the user asked for',
  'src/tools/cli/migrate/migrate.ts': 'an empty migration',
  'src/tools/cli/new-file.ts': 'a key, or a download that the user asked for',
  'src/tools/cli/shell/history.ts': "the shell's history, which belongs to the client",
  'src/tools/cli/shell/script-file.ts': 'opens for reading',
  'src/tools/cli/types/types.ts': 'generated types',
  'src/tools/cli/watchdog.ts': 'only counts the calls of other files',
  'src/runtime/local-files.ts': 'only reads',
  'src/runtime/servers/backup-folder.ts': 'backups, which have their own keys',
  'src/runtime/servers/directory-entries.ts': 'opens a directory to sync it',
  'src/runtime/servers/encryption.ts': 'puts the encrypting layer on a directory',
  'src/features/import-export/servers/file-in-use.ts': 'opens for reading',
  'src/runtime/servers/files.ts': 'the layer below the encryption',
  'src/runtime/servers/full-sync.ts': 'only syncs',
  'src/features/import-export/servers/import-files.ts': 'opens for reading',
  'src/runtime/servers/lock-holder.ts': "the pid and the machine of the lock's holder",
  'src/runtime/servers/lock-linux.ts': 'opens the lock file',
  'src/runtime/servers/lock-socket.ts': 'a socket, which has no content',
  'src/runtime/servers/lock.ts': 'the process id',
  'src/runtime/servers/move-aside.ts': 'copies of stored files, and the reason for a move',
  'src/runtime/servers/open-scratch.ts': 'uses a plain folder only on a node without a key',
  'src/runtime/servers/restore-folder.ts': 'builds a restore through the encrypting layer',
  'src/runtime/servers/reuse.ts': 'only creates the directory',
  'src/runtime/servers/shared-directory.ts':
    "the owner's address, without a secret if there is a key",
  'src/runtime/servers/storage.ts': 'puts the encrypting layer on the data directory',
  'src/runtime/servers/unhooked-fs.ts': 'counts as node:fs for the files that import it',
};

/** The exports of `node:fs` that cannot put bytes into a file. */
const HARMLESS =
  /^(type .*|constants|createReadStream|(access|chmod|close|exists|f?stat|f?sync|fdatasync|lchown|lstat|mkdir|mkdtemp|read|readdir|readFile|readlink|realpath|rename|rm|rmdir|statfs|truncate|unlink)(Sync)?)$/;

function canWrite(source: Source): boolean {
  const { code, text } = source;
  const uses = importsOf(source).filter(
    ({ specifier, typeOnly }) => !typeOnly && /^(node:)?fs\b|\/unhooked-fs\.ts$/.test(specifier),
  );
  const harmless = [
    ...text.matchAll(/^import \{([^}]*)\} from '(?:node:fs|.*\/unhooked-fs)[^']*'/gm),
  ].filter(([, names]) =>
    names!.split(',').every((name) => !name.trim() || HARMLESS.test(name.trim())),
  );
  return (
    uses.length > harmless.length ||
    /\bopenNodeFolder\b|\b(Deno|Bun)\.(write\w*|open\w*|create\w*|file)\b/.test(code) ||
    /getBuiltinModule(\?\.)?\('(node:)?fs/.test(text)
  );
}

test('only the listed files write to files without the encrypting layer', () => {
  const writers = listFiles(['src', 'wasm'])
    .filter((path) => !/\.test\.ts$|^src\/features\/drop-in\//.test(path))
    .filter((path) => canWrite(readSource(path)));
  expect(writers).toEqual(Object.keys(WRITERS).sort());
});

test.each([
  ["import { existsSync, writeFileSync } from 'node:fs';", true],
  ["import { open } from 'node:fs/promises';", true],
  ["import { openSync } from './unhooked-fs.ts';", true],
  ["import * as fs from 'node:fs';", true],
  ["const fs = await import('node:fs');", true],
  ["const fs = process.getBuiltinModule('fs');", true],
  ['const folder = openNodeFolder(path);', true],
  ["import { readFileSync, type Stats } from 'node:fs';", false],
])('%s can write: %s', (text, expected) => {
  expect(canWrite(parseSource('sample.ts', text))).toBe(expected);
});
