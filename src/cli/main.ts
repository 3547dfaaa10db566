#!/usr/bin/env node
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
/** Entry point of the `quorlite` command. */
import { quorliteCommand } from './quorlite.ts';
import { runCommandLine } from './run.ts';

const args = process.argv.slice(2);
// A closed pipe (`quorlite … | head`) is not a failure.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(0);
});
const [first, ...others] = args.filter((arg) => arg !== '--json');
if ((first === '--version' || first === '-v') && others.length === 0) {
  const version = packageVersion();
  process.stdout.write(`${args.length > 1 ? JSON.stringify({ version }) : version}\n`);
} else {
  const { stdout, stderr } = process;
  const deno = 'Deno' in globalThis;
  const env = deno ? (await import('./deno-environment.ts')).denoEnvironment() : process.env;
  process.exitCode = await runCommandLine(quorliteCommand, args, { stdout, stderr, env });
  // Deno would wait for a cancelled stdin read, and for peers that do not close their connections.
  if (deno) process.stdout.write('', () => process.exit());
}

/** Reads the version from the nearest Quorlite package.json, for both source and built layouts. */
function packageVersion(): string {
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
