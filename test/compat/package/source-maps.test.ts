/** The source maps of the built bundles point at the right source lines, although the build edits the bundler's output. */
import { readdirSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { ROOT } from '../../support/source.ts';

const ERROR_CODE = /(?<=\(\s*)["`](BAD_REQUEST|NOT_READY|CORRUPT|SHUTTING_DOWN)["`]/g;

test.each(['node', 'browser'])('error codes in dist/%s map to their source lines', (name) => {
  ensureBuilt();
  const folder = join(ROOT, 'dist', name);
  const wrong: string[] = [];
  let checked = 0;
  for (const file of readdirSync(folder).filter((one) => one.endsWith('.js'))) {
    // Node.js applies no source map to a script, so this one keeps its names instead.
    if (file === 'driver-script.js') continue;
    // The classic script repeats the modules, and its map would be as large as all of theirs.
    if (file === 'quorlite.iife.js') continue;
    // It only re-exports.
    if (name === 'browser' && file === 'quorlite.js') continue;
    const text = readFileSync(join(folder, file), 'utf8');
    // So do these.
    if (/^(\/\/ @bun\n)?((import|export) (\{.*\}( from )?)?(".*")?;\n)+$/.test(text)) continue;
    // The bundler's own helpers have no source.
    const isOnlyHelpers = /\nexport \{( __\w+ as \w+,?)+ \};\n?$/.test(text);
    if (isOnlyHelpers || (text.length < 1000 && text.includes('Symbol.toStringTag'))) continue;
    expect(text.trimEnd().split('\n').at(-1)).toBe(`//# sourceMappingURL=${file}.map`);
    const payload = JSON.parse(readFileSync(join(folder, `${file}.map`), 'utf8'));
    const map = new SourceMap(payload);
    for (const [line, code] of text.split('\n').entries()) {
      for (const match of code.matchAll(ERROR_CODE)) {
        const entry = map.findEntry(line, match.index) as {
          originalSource: string;
          originalLine: number;
        };
        const source = readFileSync(join(folder, entry.originalSource), 'utf8');
        if (!source.split('\n')[entry.originalLine]!.includes(match[1]!)) {
          wrong.push(`${file}:${line + 1}:${match.index}`);
        }
        checked++;
      }
    }
  }
  expect(wrong).toEqual([]);
  expect(checked).toBeGreaterThan(50);
});
