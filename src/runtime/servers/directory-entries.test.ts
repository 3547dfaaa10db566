/** These cases are trivial on POSIX systems. The platform tier runs them on Node.js for Windows. */
import { once } from 'node:events';
import {
  constants,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { beforeEach, expect, test } from 'vitest';
import { diskFolder } from '../../../test/support/disk-folder.ts';
import type { FileFolder } from '../../platform/files.ts';
import { removeEntry, renameEntryAsync } from './directory-entries.ts';

const IS_WINDOWS = process.platform === 'win32';
const EXCLUSIVE = IS_WINDOWS ? 0x10000000 : 0;

let folder: FileFolder;
const path = (name: string): string => join(folder.label, name);

beforeEach(() => {
  const disk = diskFolder();
  folder = disk.folder;
  for (const name of ['old', 'new']) writeFileSync(path(name), name);
  return disk.destroy;
});

/** Runs `work` while another thread briefly holds a file, as a virus scanner does. */
async function whileScanned(name: string, work: () => unknown): Promise<void> {
  const scanner = new Worker(
    `const { closeSync, openSync } = require('node:fs');
    const { parentPort, workerData } = require('node:worker_threads');
    const fd = openSync(workerData, ${constants.O_RDONLY | EXCLUSIVE});
    parentPort.once('message', () => setTimeout(closeSync, 100, fd)).postMessage('open');`,
    { eval: true, workerData: path(name) },
  );
  await once(scanner, 'message');
  scanner.postMessage('close');
  await Promise.all([once(scanner, 'exit'), work()]);
}

test.each([
  ['synchronous', () => folder.rename('new', 'old')],
  ['asynchronous', () => renameEntryAsync(path('new'), path('old'))],
])('a rename waits for a scanner: %s', async (_, rename) => {
  await whileScanned('old', rename);
  expect(readFileSync(path('old'), 'utf8')).toBe('new');
});

test('a removal waits for a scanner', async () => {
  await whileScanned('old', () => folder.remove('old'));
  expect(readdirSync(folder.label).sort()).toEqual(['LOCK', 'new']);
});

test('a rename that cannot succeed fails', () => {
  mkdirSync(path('directory'));
  expect(() => folder.rename('new', 'directory')).toThrow(expect.objectContaining({ kind: 'io' }));
});

test('a file that is removed while it is open stays readable, and frees its name', () => {
  const removed = folder.open('old', { create: false });
  folder.remove('old');
  expect(folder.list()).toEqual(['new']);
  expect(folder.open('old', { create: true }).size()).toBe(0);
  expect(removed.read(new Uint8Array(9), 0)).toBe(3);
});

test('the directory can be deleted after a file is closed during its sync', async () => {
  const other = diskFolder();
  other.folder.open('file', { create: true }).syncAsync(() => {});
  await expect(other.destroy()).resolves.toBeUndefined();
});

test('the next start completes an interrupted removal', () => {
  folder.rename('old', '.removed-1');
  folder.unlock();
  folder.lock();
  expect(readdirSync(folder.label).sort()).toEqual(['LOCK', 'new']);
});

test('a tree with non-ASCII names is removed, without following links', () => {
  mkdirSync(path('Zoë/数据'), { recursive: true });
  writeFileSync(path('Zoë/数据/é'), '');
  if (!IS_WINDOWS) symlinkSync(folder.label, path('Zoë/link'));
  removeEntry(path('Zoë'));
  removeEntry(path('Zoë'));
  expect(readdirSync(folder.label).sort()).toEqual(['LOCK', 'new', 'old']);
});
