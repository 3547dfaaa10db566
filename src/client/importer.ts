/**
 * Registry for the code of `db.import`. The code is large, so each runtime supplies its own loader,
 * and a Worker must opt in.
 */

import { asQuorliteError, QuorliteError } from '../util/error.ts';
import type { CallOptions, Client } from './contract.ts';
import type { Driver } from './driver.ts';
import type { ImportFile } from './import-contract.ts';

/** Buffers a stream so that it can be read twice. */
export type Spool = (
  chunks: AsyncIterable<Uint8Array>,
  name: string,
) => Promise<ImportFile & { close(): Promise<void> }>;

export interface Importer {
  runImport(
    means: ImportDeps,
    ...given: Parameters<Client['import']>
  ): ReturnType<Client['import']>;
  discardImport(means: ImportDeps, options?: CallOptions): Promise<boolean>;
}

export interface ImportDeps {
  readonly client: Client;
  readonly driver: Driver;
  /** Default: buffers in memory. */
  readonly spool?: Spool;
}

let load: (() => Promise<Importer>) | undefined;

/**
 * Sets the loader for all clients of this process. A loader whose importer spools to files takes
 * precedence, in whichever order the clients and nodes were created.
 */
export function provideImporter(
  loader: () => Promise<Importer>,
  { hasFiles }: { hasFiles?: boolean } = {},
): void {
  if (hasFiles || load === undefined) load = loader;
}

/** Throws `NOT_SUPPORTED` if no loader was provided. */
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
