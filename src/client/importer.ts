/** Where clients get the code of `import`. It is large, so each runtime says how it is loaded; a Worker has it when its script asks. */
import type { ImportFile } from '../import/contract.ts';
import { asQuorliteError, QuorliteError } from '../wire/error.ts';
import type { CallOptions, Client } from './contract.ts';
import type { Driver } from './driver.ts';

/** Puts a stream where it can be read twice. */
export type Spool = (
  chunks: AsyncIterable<Uint8Array>,
  name: string,
) => Promise<ImportFile & { close(): Promise<void> }>;

/** The code. */
export interface Importer {
  runImport(
    means: ImportMeans,
    ...given: Parameters<Client['import']>
  ): ReturnType<Client['import']>;
  discardImport(means: ImportMeans, options?: CallOptions): Promise<boolean>;
}

/** What it works with. */
export interface ImportMeans {
  readonly client: Client;
  readonly driver: Driver;
  /** Memory unless given. */
  readonly spool?: Spool;
}

let load: (() => Promise<Importer>) | undefined;

/** For all clients of this program; the first call counts. */
export function provideImporter(loader: () => Promise<Importer>): void {
  load ??= loader;
}

/** Throws `NOT_SUPPORTED` when nobody has provided it. */
export async function importer(): Promise<Importer> {
  if (!load)
    throw new QuorliteError(
      'NOT_SUPPORTED',
      "in a Worker, call enableImport() from 'quorlite/import' first",
    );
  return load().catch((error: unknown) => {
    throw asQuorliteError(error, 'not-applied');
  });
}
