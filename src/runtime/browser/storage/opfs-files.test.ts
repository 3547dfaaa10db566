import { describe, expect, test } from 'vitest';
import { testPagesInPrivateFiles } from '../../../../test/support/conformance/private-files.ts';
import { PrivateFiles } from '../../../../test/support/fake-opfs.ts';
import { FileError, type FileFolder } from '../../../platform/files.ts';
import { openOpfsFolder } from './opfs-files.ts';

const folders = await Promise.all(
  Array.from({ length: 80 }, () => openOpfsFolder(new PrivateFiles().handle, 12)),
);

testPagesInPrivateFiles(() => folders.pop()!, { effort: 0.3, checkpoints: 4 });

function write(folder: FileFolder, name: string, text: string): void {
  const file = folder.open(name, { create: true });
  file.write(new TextEncoder().encode(text), 0);
  file.sync();
  file.close();
}

function read(folder: FileFolder, name: string): string {
  const file = folder.open(name, { create: false });
  const bytes = new Uint8Array(file.size());
  file.read(bytes, 0);
  file.close();
  return new TextDecoder().decode(bytes);
}

describe('OPFS folder', () => {
  test('persists names and contents, and allows one owner at a time', async () => {
    const disk = new PrivateFiles();
    const first = await openOpfsFolder(disk.handle);
    write(first, 'a', 'one');
    write(first, 'b', 'two');
    first.rename('a', 'c');
    first.remove('b');
    first.syncFolder();
    await expect(openOpfsFolder(disk.handle)).rejects.toMatchObject({ kind: 'locked' });
    first.unlock();
    expect(() => first.open('c', { create: false })).toThrow(FileError);
    const second = await openOpfsFolder(disk.handle);
    expect(second.list()).toEqual(['c']);
    expect(read(second, 'c')).toBe('one');
  });

  test('a crash restores unsynced names together with their old contents', async () => {
    const disk = new PrivateFiles();
    const first = await openOpfsFolder(disk.handle, 3);
    write(first, 'old', 'kept');
    first.syncFolder();
    write(first, 'temp', 'new');
    first.rename('temp', 'old');
    write(first, 'more', 'x');
    disk.kill(true);
    const second = await openOpfsFolder(disk.handle);
    expect(second.list()).toEqual(['old']);
    expect(read(second, 'old')).toBe('kept');
    write(second, 'temp', 'new');
    second.rename('temp', 'old');
    second.syncFolder();
    disk.kill(true);
    const third = await openOpfsFolder(disk.handle);
    expect(read(third, 'old')).toBe('new');
  });

  test('new files use the oldest pool files, which survive a power failure', async () => {
    const disk = new PrivateFiles();
    await openOpfsFolder(disk.handle);
    disk.kill(false);
    const folder = await openOpfsFolder(disk.handle);
    const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
    for (const name of names) {
      write(folder, name, `bytes of ${name}`);
      folder.syncFolder();
      // Let the pool grow.
      await new Promise((resolve) => setImmediate(resolve));
    }
    disk.cutPower();
    const after = await openOpfsFolder(disk.handle);
    expect(names.map((name) => read(after, name))).toEqual(names.map((name) => `bytes of ${name}`));
  });

  test('a failed opening releases the files that it has opened concurrently', async () => {
    const disk = new PrivateFiles();
    (await openOpfsFolder(disk.handle)).unlock();
    const held = await (await disk.handle.getFileHandle('2')).createSyncAccessHandle();
    await expect(openOpfsFolder(disk.handle)).rejects.toMatchObject({ kind: 'locked' });
    held.close();
    expect((await openOpfsFolder(disk.handle)).list()).toEqual([]);
  });

  test('an open file stays readable after its removal', async () => {
    const folder = await openOpfsFolder(new PrivateFiles().handle, 1);
    write(folder, 'a', 'bytes');
    const open = folder.open('a', { create: false });
    folder.remove('a');
    folder.syncFolder();
    await new Promise((resolve) => setImmediate(resolve));
    write(folder, 'b', 'other');
    const out = new Uint8Array(5);
    expect(open.read(out, 0)).toBe(5);
    expect(new TextDecoder().decode(out)).toBe('bytes');
  });

  test('an exceeded quota is reported as no-space', async () => {
    const disk = new PrivateFiles();
    const folder = await openOpfsFolder(disk.handle);
    disk.full = true;
    const file = folder.open('a', { create: true });
    expect(() => file.write(new Uint8Array(1), 0)).toThrow(
      expect.objectContaining({ kind: 'no-space' }),
    );
    expect(() => folder.syncFolder()).toThrow(expect.objectContaining({ kind: 'no-space' }));
  });
});
