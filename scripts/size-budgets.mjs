/**
 * The size limits of what users download or deploy, in gzipped KB of 1,000 bytes. Do not raise one to make a check pass
 * (decision 0020).
 */
import { gzipSync } from 'node:zlib';

const BUDGETS = {
  // Downloads until the first result, with SQLite. The browser tests measure them in Chromium.
  'web page': 1023,
  'web page with Vite': 1177,
  'web page with configured Vite': 1094,
  'web page with esbuild': 1094,
  // With SQLite, but without the previous engine.
  Worker: 1151,
  // A script for self-hosted workerd, which embeds the previous engine.
  'Worker as one script': 1671,
  // Minified, without dynamic imports.
  'SQL client': 17.6,
  'full client': 90,
};

export function budgetBytes(name) {
  if (!Object.hasOwn(BUDGETS, name)) throw new Error(`"${name}" has no size budget`);
  return BUDGETS[name] * 1000;
}

export function gzippedBytes(files) {
  return files.reduce((sum, content) => sum + gzipSync(content, { level: 9 }).length, 0);
}
