import { expect, test } from 'vitest';
import { FileError } from '../platform/files.ts';
import { storageFailed } from './file-io.ts';

test.each([
  ['no-space', 'ENOSPC: no space left on device', /^free space/],
  ['io', "EACCES: permission denied, open 'identity'", /chown/],
  ['io', 'EIO: i/o error, write', /^check the disk/],
] as const)('a %s error with message %s has the right hint', (kind, message, hint) => {
  expect(storageFailed('data', new FileError(kind, message), 'not-applied').hint).toMatch(hint);
});
