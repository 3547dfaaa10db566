/** Where a node finds the files of the console. */
import { readFile } from 'node:fs/promises';
import type { ConsoleSource } from '../../api/context.ts';
import type { ConsoleFiles } from '../../config/console-files.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { QuorliteError } from '../../wire/error.ts';

/** From this module, where it was built and where it is a source. */
const FOLDERS = ['../../../console/', '../../../dist/console/'];

/** Finds the console that a node is to serve; undefined for none. Nothing is read before somebody asks. */
export function consoleOf({ console: wanted }: ResolvedConfig): ConsoleSource | undefined {
  if (wanted === false) return undefined;
  if (wanted !== true) return () => Promise.resolve(wanted);
  let found: Promise<ConsoleFiles | null> | null = null;
  return () => {
    // While a package is exchanged its files are gone for a moment.
    found ??= find().then((files) => {
      if (files === null) found = null;
      return files;
    });
    return found;
  };
}

async function find(): Promise<ConsoleFiles | null> {
  for (const path of FOLDERS) {
    const folder = new URL(path, import.meta.url);
    try {
      const text = await readFile(new URL('console.json', folder), 'utf8');
      return openFolder(folder, JSON.parse(text) as Pick<ConsoleFiles, 'page' | 'files'>);
    } catch {
      // Not there: the next one may be.
    }
  }
  return null;
}

/** Content is kept once it was read: it is small, and a page asks for all of it. */
function openFolder(
  folder: URL,
  { page, files }: Pick<ConsoleFiles, 'page' | 'files'>,
): ConsoleFiles {
  const kept = new Map<string, Promise<Uint8Array>>();
  return {
    page,
    files,
    read(name) {
      let content = kept.get(name);
      if (content === undefined) {
        content = readFile(new URL(`${name}.gz`, folder)).catch((cause: Error) => {
          kept.delete(name);
          throw new QuorliteError(
            'NOT_READY',
            `a file of the console cannot be read: ${cause.message}`,
            { hint: 'restart the process after an in-place upgrade', cause },
          );
        });
        kept.set(name, content);
      }
      return content;
    },
  };
}
