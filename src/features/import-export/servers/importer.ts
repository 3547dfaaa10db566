/** Loads the import feature on runtimes with files, where spooling allows streams of any size. */
import { type Importer, provideImporter } from '../../../client/importer.ts';

export function provideFileImporter(): void {
  provideImporter(loadImporter, { hasFiles: true });
}

async function loadImporter(): Promise<Importer> {
  const [{ discardImport, runImport }, { spool }] = await Promise.all([
    import('../import/import.ts'),
    import('./import-files.ts'),
  ]);
  return {
    discardImport,
    runImport: (means, ...given) => runImport({ ...means, spool }, ...given),
  };
}
