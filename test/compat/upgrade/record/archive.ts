/** Packs what a recorder wrote into an archive of `../stored`. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { ROOT } from '../../../support/source.ts';

/** A data directory's lock names its process, and may be a socket. */
export function isLock(name: string): boolean {
  return /(^|\W)lock(\W|$)/i.test(name);
}

/** `write` fills a directory, and returns the content of `expected.json`. An existing archive is never replaced. */
export async function recordArchive(
  name: string,
  write: (folder: string) => Promise<object>,
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-record-'));
  try {
    const expected = await write(folder);
    writeFileSync(join(folder, 'expected.json'), JSON.stringify(expected, null, 2));
    removeLocks(folder);
    const anonymous = ['--owner=0', '--group=0', '--numeric-owner', '--sort=name'];
    const tar = execFileSync('tar', ['-cf', '-', ...anonymous, '.'], {
      cwd: folder,
      maxBuffer: Infinity,
    });
    for (const path of [folder, ROOT]) assert(!tar.includes(path), `${name} contains ${path}`);
    const archive = join(import.meta.dirname, '../stored', `${name}.tar.gz`);
    writeFileSync(archive, gzipSync(tar, { level: 9 }), { flag: 'wx' });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function removeLocks(folder: string): void {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (isLock(entry.name)) rmSync(path, { recursive: true });
    else if (entry.isDirectory()) removeLocks(path);
  }
}

/** The log segments of a data directory, concatenated. */
export function logOf(dataDir: string): Buffer {
  const segments = readdirSync(dataDir).filter((name) => name.endsWith('.seg'));
  return Buffer.concat(segments.map((name) => readFileSync(join(dataDir, name))));
}
