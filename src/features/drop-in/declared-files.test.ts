import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { DeclaredFiles } from './declared-files.ts';

const ROOT = resolve('/srv/a (*)');

test.for([
  ['', 'cache.db', false],
  [' a.db , cache.db,', 'cache.db', true],
  ['cache.db', 'cache.db2', false],
  ['cache.db', 'cacheXdb', false],
  ['cache.db', 'data/cache.db', false],
  ['cache.db', '../a (b)/cache.db', false],
  ['backups', 'backups/2026/a.db', true],
  ['./backups/', 'backups/a.db', true],
  ['backups', 'backups-old/a.db', false],
  ['../common', '../common/a.db', true],
  ['*.db', '.a.db', true],
  ['*.db', 'data/a.db', false],
  ['tenants/*/cache', 'tenants/1/cache/a.db', true],
  ['tenants/*/cache', 'tenants/1/2/cache/a.db', false],
  ['**/*.cache', 'a.cache', true],
  ['**/*.cache', 'a/b/c.cache', true],
  ['**/*.cache', '../a.cache', false],
  ['/scratch/**', '/scratch/a/b.db', true],
  ['/**/a.db', '/scratch/a.db', true],
] as const)('%j matches %s: %s', ([setting, path, matches]) => {
  const files = new DeclaredFiles({ QUORLITE_LOCAL_FILES: setting }, ROOT);
  expect(files.classOf(resolve(ROOT, path))).toBe(matches ? 'local' : 'undeclared');
  const declared = new DeclaredFiles({ QUORLITE_REPLICATED_FILES: setting }, ROOT);
  expect(declared.declares(resolve(ROOT, path))).toBe(matches);
});

test('an entry follows symbolic links', () => {
  const root = realpathSync.native(mkdtempSync(join(tmpdir(), 'quorlite-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'real'));
  symlinkSync(join(root, 'real'), join(root, 'link'), 'junction');
  const files = new DeclaredFiles({ QUORLITE_LOCAL_FILES: 'link/*.db' }, root);
  expect(files.classOf(join(root, 'real', 'a.db'))).toBe('local');
});

test.for(['a?.db', '*.{db,sqlite}', '!app.db', '~/a.db', '**.db', '*/../a.db'])(
  '%s is invalid',
  (setting) => {
    expect(() => new DeclaredFiles({ QUORLITE_LOCAL_FILES: setting }, ROOT)).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID' }),
    );
  },
);

test.for([
  ['data/app.db', 'protected', true],
  ['data/cache.db', 'local', false],
  ['data', 'local', true],
  ['..', 'undeclared', true],
  ['/', 'undeclared', true],
  ['dat', 'undeclared', false],
  ['projects/a', 'undeclared', true],
  ['projects/a/data.db', 'protected', true],
  ['projects/demo/data.db', 'replaceable', true],
  ['projects/demo/other.db', 'undeclared', false],
  ['my-quorlite/a/store', 'protected', true],
  ['my-quorlite/store-wal', 'undeclared', true],
  ['my-quorlite/store-shm', 'undeclared', true],
  ['my-quorlite/store-journal', 'undeclared', true],
  ['my-quorlite/travel-journal/store', 'protected', true],
  ['projects/a.db-quorlite', 'undeclared', false],
  ['my-quorlite/store-quorlite/original-1.db', 'undeclared', false],
] as const)('%s is %s, and may contain a replicated file: %s', ([path, expected, mayContain]) => {
  const env = {
    QUORLITE_REPLICATED_FILES: 'data/app.db,projects/*/data.db,my-quorlite',
    QUORLITE_REPLACEABLE_FILES: 'projects/demo',
    QUORLITE_LOCAL_FILES: 'data',
  };
  const files = new DeclaredFiles(env, ROOT);
  expect(files.classOf(resolve(ROOT, path))).toBe(expected);
  expect(files.mayContain(resolve(ROOT, path))).toBe(mayContain);
});

test.for([
  ['data/a.db', 'data/a.db'],
  ["~[a],'b.db", '*a*b.db'],
  ['.', '.'],
] as const)('%s is declared by the entry %s', ([file, entry]) => {
  const path = resolve(ROOT, file);
  expect(new DeclaredFiles({}, ROOT).entryFor(path)).toBe(entry);
  expect(new DeclaredFiles({ QUORLITE_REPLICATED_FILES: entry }, ROOT).declares(path)).toBe(true);
});
