import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LocalFiles } from './local-files.ts';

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
  const files = new LocalFiles({ QUORLITE_LOCAL_FILES: setting }, ROOT);
  expect(files.has(resolve(ROOT, path))).toBe(matches);
});

test('an entry follows symbolic links', () => {
  const root = realpathSync.native(mkdtempSync(join(tmpdir(), 'quorlite-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'real'));
  symlinkSync(join(root, 'real'), join(root, 'link'), 'junction');
  const files = new LocalFiles({ QUORLITE_LOCAL_FILES: 'link/*.db' }, root);
  expect(files.has(join(root, 'real', 'a.db'))).toBe(true);
});

test.for(['a?.db', '*.{db,sqlite}', '!app.db', '~/a.db', '**.db', '*/../a.db'])(
  '%s is invalid',
  (setting) => {
    expect(() => new LocalFiles({ QUORLITE_LOCAL_FILES: setting }, ROOT)).toThrow(
      expect.objectContaining({ code: 'CONFIG_INVALID' }),
    );
  },
);
