import { expect, test } from 'vitest';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import { DatabaseNames } from '../../../names.ts';
import { OtherRoots } from './other-roots.ts';

test.skipIf(process.platform === 'win32').each([
  ['/new/a.db', '/elsewhere', '', 'path'],
  ['/old/a.db', '/old', '', 'end'],
  ['/old/data/a.db', '/old', '', 'nothing'],
  ['/old/b.db', '/old', '', 'nothing'],
  ['/old/a.db', '/old', 'shop.', 'nothing'],
  ['/new/a.db', '/elsewhere', 'shop.', 'nothing'],
  ['/new/data/a.db', '/new/data', '', 'nothing'],
])(
  'for /new/a.db, a record of %s with the root %s and the prefix "%s" is found by: %s',
  (path, root, prefix, match) => {
    const roots = new OtherRoots(new DatabaseNames({ QUORLITE_ROOT: '/new/data' }));
    const info = { name: 'earlier', file: { path, root, prefix } } as DatabaseInfo;
    roots.add(info);
    expect(roots.ofPath('/new/a.db')).toBe(match === 'path' ? info : undefined);
    expect(roots.ofEnd('/new/a.db')).toEqual(match === 'end' ? [info] : []);
  },
);
