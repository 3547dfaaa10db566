import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Reads the version from the nearest Quorlite package.json, for both source and built layouts. */
export function packageVersion(): string {
  for (let folder = dirname(fileURLToPath(import.meta.url)); ; folder = dirname(folder)) {
    try {
      const text = readFileSync(join(folder, 'package.json'), 'utf8');
      const info = JSON.parse(text) as { readonly name?: string; readonly version?: string };
      if (info.name === 'quorlite' && info.version !== undefined) return info.version;
    } catch {
      // Try the parent directory.
    }
    if (folder === dirname(folder)) return 'unknown';
  }
}
