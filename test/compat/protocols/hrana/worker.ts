/** A Worker that serves libSQL clients, as in docs/migrating-from-libsql.md. */
import { enableLibsql } from '../../../../src/exports/libsql.ts';
import { createWorker } from '../../../../src/exports/worker.ts';

export { QuorliteNode } from '../../../../src/exports/worker.ts';

enableLibsql();

export default createWorker();
