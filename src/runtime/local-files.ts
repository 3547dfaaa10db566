/**
 * File access for the ORM migrators. It avoids importing `node:fs`, which would break bundles for
 * Workers and browsers.
 */
import { badRequest, QuorliteError } from '../util/error.ts';

interface Files {
  readFileSync(path: string, encoding: 'utf8'): string;
  readdirSync(path: string): string[];
  statSync(path: string): { isFile(): boolean };
}

interface Paths {
  resolve(...paths: string[]): string;
  dirname(path: string): string;
  readonly posix: { normalize(path: string): string };
}

const host = globalThis as { process?: { getBuiltinModule?(name: string): unknown } };

/** Throws `BAD_REQUEST`, or `NOT_SUPPORTED` on a runtime without files. */
export function readText(path: string): string {
  return reading(path, (files) => files.readFileSync(path, 'utf8'));
}

/** The sorted names in a directory. Throws like `readText`. */
export function listFolder(path: string): string[] {
  return reading(path, (files) => files.readdirSync(path)).sort();
}

/** Whether `path` is a file, or a link to one, that this process can see. */
export function isFile(path: string): boolean {
  try {
    return findFiles()?.statSync(path).isFile() ?? false;
  } catch {
    return false;
  }
}

/** The sorted names of the subdirectories that contain `file`. Throws like `readText`. */
export function foldersWith(path: string, file: string): string[] {
  return listFolder(path).filter((name) => isFile(`${path}/${name}/${file}`));
}

/** The functions of `node:path`, for a caller that is about to read `path`. Throws like `readText`. */
export function localPaths(path: string): Paths {
  return reading(path, () => host.process!.getBuiltinModule!('node:path') as Paths);
}

function findFiles(): Files | undefined {
  try {
    return host.process?.getBuiltinModule?.('node:fs') as Files | undefined;
  } catch {
    // Edge runtimes define the function, but it throws.
    return undefined;
  }
}

function reading<T>(path: string, read: (files: Files) => T): T {
  const files = findFiles();
  if (files === undefined) {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `cannot read ${path}: this runtime has no file system`,
      {
        hint: 'pass the SQL strings as { migrations }',
      },
    );
  }
  try {
    return read(files);
  } catch (error) {
    throw badRequest(`cannot read ${path}: ${(error as Error).message}`);
  }
}
