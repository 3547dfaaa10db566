/** Reads folders and texts where the runtime has files, without an import that bundlers for Workers and pages would stumble on. */
import { badRequest, QuorliteError } from '../wire/error.ts';

interface Files {
  readFileSync(path: string, encoding: 'utf8'): string;
  readdirSync(path: string, options: { recursive: boolean }): string[];
}

/** The text of a file. Throws `BAD_REQUEST`, and `NOT_SUPPORTED` without files. */
export function readText(path: string): string {
  return reading(path, (files) => files.readFileSync(path, 'utf8'));
}

/** All paths below a folder, sorted, with `/` between their parts. Throws as `readText`. */
export function listFolder(path: string): string[] {
  const paths = reading(path, (files) => files.readdirSync(path, { recursive: true }));
  return paths.map((one) => one.replaceAll('\\', '/')).sort();
}

function reading<T>(path: string, read: (files: Files) => T): T {
  const host = globalThis as { process?: { getBuiltinModule?(name: string): unknown } };
  const files = host.process?.getBuiltinModule?.('node:fs') as Files | undefined;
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
