/**
 * Runs a script with V8's code cache, which saves parsing it and compiling the functions that a start calls.
 *
 * The cache is a file beside the script, so only someone who can replace the script can replace the cache. Node.js's own
 * compile cache is not used, because it omits the functions that V8 compiles at their first call.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { Script } from 'node:vm';
import { crc32 } from 'node:zlib';
import { removeEntry, renameEntry } from '../../../runtime/servers/directory-entries.ts';
import { variable } from '../../../runtime/servers/system.ts';

const CHECKSUM_BYTES = 4;

export interface CachedScript {
  /** The value of the script's last expression. */
  readonly result: unknown;
  /** Stores the code that has been compiled so far. Null if the cache is valid or disabled. */
  readonly save: (() => void) | null;
}

/** The script must be ASCII. */
export function runCachedScript(path: string): CachedScript {
  const source = readFileSync(path);
  const isEnabled = !variable('NODE_DISABLE_COMPILE_CACHE');
  // With other flags, V8 rejects the cache, and it is replaced.
  const cachePath = `${path}.${process.version}-${process.arch}.cache`;
  // V8 checks only the length of the source, and crashes on a damaged cache.
  const seed = crc32(source);
  const cachedData = isEnabled ? readCache(cachePath, seed) : undefined;
  const script = new Script(source.toString('latin1'), { filename: path, cachedData });
  const isDue = isEnabled && script.cachedDataRejected !== false;
  return {
    result: script.runInThisContext(),
    save: isDue ? writeCache.bind(null, cachePath, seed, script) : null,
  };
}

function readCache(path: string, seed: number): Buffer | undefined {
  try {
    const file = readFileSync(path);
    const data = file.subarray(0, -CHECKSUM_BYTES);
    return file.readUInt32LE(data.length) === crc32(data, seed) ? data : undefined;
  } catch {
    return undefined;
  }
}

function writeCache(path: string, seed: number, script: Script): void {
  const temporary = `${path}.${Math.random().toString(36).slice(2)}.cache`;
  try {
    // In a read-only directory, this fails before the work of serializing.
    writeFileSync(temporary, '', { flag: 'wx', mode: 0o644 });
    try {
      const data = script.createCachedData();
      const checksum = Buffer.alloc(CHECKSUM_BYTES);
      checksum.writeUInt32LE(crc32(data, seed));
      writeFileSync(temporary, Buffer.concat([data, checksum]));
      renameEntry(temporary, path);
    } finally {
      removeEntry(temporary);
    }
  } catch {
    // The next start compiles the script again.
  }
}
