/** `import` on the runtimes that have files, where a stream may have any size. */
import type { Importer } from '../../client/importer.ts';

/** Loads it. */
export async function loadImporter(): Promise<Importer> {
  const [code, { spool }] = await Promise.all([
    import('../../import/import.ts'),
    import('./import-files.ts'),
  ]);
  return { ...code, runImport: (means, ...given) => code.runImport({ ...means, spool }, ...given) };
}
