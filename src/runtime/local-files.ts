/**
 * File access for the ORM migrators. It avoids importing `node:fs`, which would break bundles for
 * Workers and browsers.
 */
import { badRequest, QuorliteError } from '../util/error.ts';

interface Files {
  readFileSync(path: string, encoding: 'utf8'): string;
  readdirSync(path: string, options: { recursive: boolean }): string[];
}

/** Throws `BAD_REQUEST`, or `NOT_SUPPORTED` on a runtime without files. */
export function readText(path: string): string {
  return reading(path, (files) => files.readFileSync(path, 'utf8'));
}

/** Lists a directory recursively, sorted, with `/` as the separator. Throws like `readText`. */
export function listFolder(path: string): string[] {
  const paths = reading(path, (files) => files.readdirSync(path, { recursive: true }));
  return paths.map((one) => one.replaceAll('\\', '/')).sort();
}

function findFiles(): Files | undefined {
  const host = globalThis as { process?: { getBuiltinModule?(name: string): unknown } };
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
