/** The small file in which a periodic task records its last complete run, so that a restart does not postpone the next one. */
import { decodeEnvelope, encodeEnvelope, type FileFormat } from '../../storage/envelope.ts';
import { readWhole, replaceFile, unlessFileError } from '../../storage/file-io.ts';
import type { Layout } from '../../wire/layout.ts';
import type { NodeStorage } from '../recovery/recover.ts';

const FILE_BYTES_MAX = 1024;

export interface RunFile<T> extends FileFormat {
  readonly name: string;
  readonly layout: Layout<T>;
}

type Storage = Pick<NodeStorage, 'files' | 'folder'>;

/**
 * A node without the file starts with `first`. An unreadable file yields a run at the time 0, which makes the next one due.
 */
export function loadRun<T extends { readonly wallMs: number }>(
  storage: Storage,
  file: RunFile<T>,
  first: T,
): T {
  const folder = storage.folder ?? storage.files;
  if (!folder?.exists(file.name)) {
    unlessFileError(() => saveRun(storage, file, first));
    return first;
  }
  const bytes = unlessFileError(() => readWhole(folder, file.name, FILE_BYTES_MAX));
  const stored = bytes && decodeEnvelope(file, bytes, (input) => file.layout.read(input));
  return stored ?? { ...first, wallMs: 0 };
}

/** It also syncs the folder. Throws `FileError`. */
export function saveRun<T>(storage: Storage, file: RunFile<T>, run: T): void {
  const folder = storage.folder ?? storage.files;
  const bytes = encodeEnvelope(file, (out) => file.layout.write(out, run));
  if (folder) replaceFile(folder, file.name, bytes);
}
