/** Finds the test files, and derives from a file's path how it runs. */
import { readdirSync } from 'node:fs';

/** CONTRIBUTING.md explains the suffixes. */
const SUFFIX = /\.(slow|background|long)\.test\.ts$/;
const TIER_DIRECTORY = /^test\/(core|integration|runtimes|compat|platforms|campaigns)\//;

export const CI_TIERS = ['core', 'integration', 'runtimes', 'compat'];

/** The test files of the project in the current directory. */
export function listTestFiles() {
  return ['src', 'wasm', 'test'].flatMap(testFilesIn).sort();
}

function testFilesIn(directory) {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = `${directory}/${entry.name}`;
    if (entry.name === 'node_modules') return [];
    if (entry.isDirectory()) return testFilesIn(path);
    return path.endsWith('.test.ts') ? [path] : [];
  });
}

function suffixOf(path) {
  return SUFFIX.exec(path)?.[1];
}

/** Returns undefined if the path names no tier, or if its directory and its suffix name different ones. */
export function tierOf(path) {
  if (suffixOf(path) === 'long') return 'long';
  const hasSuffix = suffixOf(path) !== undefined;
  if (/^(src|wasm)\//.test(path)) return hasSuffix ? 'integration' : 'core';
  const tier = TIER_DIRECTORY.exec(path)?.[1];
  return hasSuffix && tier !== 'integration' ? undefined : tier;
}

/** Each queue is one run of Vitest. The tiers outside CI share the last one. */
export function queueOf(path) {
  if (suffixOf(path) === 'background') return 'background';
  const tier = tierOf(path);
  return tier === 'core' || tier === 'integration' ? tier : 'runtimes and compat';
}
