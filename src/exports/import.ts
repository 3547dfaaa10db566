/** `quorlite/import`: brings `db.import` and `POST /v1/import` into a Worker. Everywhere else they are loaded when they are used. */
import { provideImporter } from '../client/importer.ts';

/** Call it once, at the top of the Worker's script. */
export function enableImport(): void {
  provideImporter(() => import('../import/import.ts'));
}
