/** The samples of the guides whose first line names their file, and the two database modules. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fencedBlocks } from './doc-blocks.ts';

const FRAMEWORKS = 'docs/guides/frameworks.md';

function onlyBlock(guide: string, start: string): string {
  const found = fencedBlocks(guide).filter(({ code }) => code.startsWith(start));
  if (found.length !== 1) throw new Error(`${guide}: ${found.length} samples start with ${start}`);
  return `${found[0]!.code}\n`;
}

/** The samples for these paths, by path. */
export function samples(paths: readonly string[], guide = FRAMEWORKS): Record<string, string> {
  return Object.fromEntries(paths.map((path) => [path, onlyBlock(guide, `// ${path}\n`)]));
}

export const DATABASE_MODULES = {
  embedded: onlyBlock(FRAMEWORKS, 'import { startNode }'),
  remote: onlyBlock(FRAMEWORKS, 'import { connect }'),
};

/** The first line of the embedded module in a Next.js application that uses the React binding. */
export const UNBUNDLED_IMPORT = onlyBlock(FRAMEWORKS, 'const { startNode }');

export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
}
