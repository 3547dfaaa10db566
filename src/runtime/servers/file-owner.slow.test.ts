import {
  chmodSync,
  chownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { CAN_CHANGE_OWNERS, notOwnedByServer, SERVER } from '../../../test/support/file-owners.ts';
import { startNode } from '../node/start-node.ts';
import { FolderStore } from './backup-folder.ts';
import { createDirectories, inheritOwner } from './file-owner.ts';
import { openNodeFolder } from './files.ts';
import { bindLockSocket } from './lock-socket.ts';
import { linkAside } from './move-aside.ts';

let folder = '';

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-owner-'));
});
afterEach(() => rmSync(folder, { recursive: true }));

test('creates missing parents, and accepts a directory that exists', () => {
  createDirectories(join(folder, 'a/b'));
  createDirectories(join(folder, 'a'));
  expect(readdirSync(join(folder, 'a'))).toEqual(['b']);
});

if (CAN_CHANGE_OWNERS) {
  test("root leaves a node's files, sockets and backups to the directory's owner", async () => {
    chownSync(folder, SERVER, SERVER);
    const dataDir = join(folder, 'var/data');
    const node = await startNode({ dataDir, multiProcess: true, sync: 'os', log: 'silent' });
    await node.client.execute('CREATE TABLE t (a)');
    await node.shutdown();
    linkAside(openNodeFolder(dataDir), 'a test');
    createDirectories(join(folder, 'one/two/three'));
    await new FolderStore(join(folder, 'backups')).put('log/1/a', new Uint8Array(1));
    const socket = bindLockSocket(dataDir)!;
    const others = notOwnedByServer(folder);
    socket.close();
    expect(others).toEqual([]);
  });

  test.each([
    [0o777, SERVER],
    [0o1777, 0],
  ])("in root's directory with mode %i, the lock file's owner gets %i", (mode, expected) => {
    chmodSync(folder, mode);
    for (const name of ['LOCK', 'new']) writeFileSync(join(folder, name), '');
    chownSync(join(folder, 'LOCK'), SERVER, SERVER);
    inheritOwner(join(folder, 'new'));
    expect(lstatSync(join(folder, 'new')).uid).toBe(expected);
  });

  test.each([symlinkSync, linkSync])('the target of a link keeps its owner (%#)', (link) => {
    const [data, target] = [join(folder, 'data'), join(folder, 'target')];
    mkdirSync(data);
    chownSync(data, SERVER, SERVER);
    writeFileSync(target, '');
    link(target, join(data, 'LOCK'));
    const opened = openNodeFolder(data);
    opened.lock();
    opened.unlock();
    expect(lstatSync(target).uid).toBe(0);
  });
}
