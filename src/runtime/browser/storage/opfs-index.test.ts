import { expect, test } from 'vitest';
import { OpfsIndex } from './opfs-index.ts';

function accessTo(file: Uint8Array): FileSystemSyncAccessHandle {
  return {
    read(out: Uint8Array, { at }: { at: number }) {
      out.set(file.subarray(at, at + out.length));
      return out.length;
    },
    write(bytes: Uint8Array, { at }: { at: number }) {
      file.set(bytes, at);
      return bytes.length;
    },
    flush() {},
  } as unknown as FileSystemSyncAccessHandle;
}

test('a write that is torn at any byte leaves the previous names', () => {
  const file = new Uint8Array(128 * 1024);
  const index = new OpfsIndex(accessTo(file), 'pool');
  const previous = new Map([['a', 1]]);
  index.save(previous);
  // The second version goes to the start of the file.
  index.save(new Map([['b', 2]]));
  const end = file.lastIndexOf(']'.charCodeAt(0), 100);
  expect(end).toBeGreaterThan(12);
  for (let torn = end; torn >= 0; torn--) {
    file[torn] = 0;
    expect(new OpfsIndex(accessTo(file), 'pool').load(), `byte ${torn}`).toEqual(previous);
  }
});
