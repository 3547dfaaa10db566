/**
 * Detects a data directory name that an editor, shell or env file has garbled, so that no empty
 * directory is created beside the intended one.
 */
import { existsSync } from 'node:fs';
import { configError, type Origins } from '../../config/problem.ts';

/**
 * Returns the directory that `dataDir` refers to. Throws `CONFIG_INVALID` for a garbled name,
 * unless that directory exists.
 */
export function findDataFolder(dataDir: string, origins: Origins | undefined): string {
  if (existsSync(dataDir)) return dataDir;
  // Some systems and editors change the Unicode normalization.
  const composed = [dataDir.normalize('NFC'), dataDir.normalize('NFD')].find(existsSync);
  if (composed !== undefined) return composed;
  const damage = damageOf(dataDir);
  if (damage === null) return dataDir;
  throw configError('dataDir', damage.problem, { origins, hint: damage.hint });
}

function damageOf(name: string): { readonly problem: string; readonly hint: string } | null {
  const shown = JSON.stringify(name);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what nobody means
  if (/[\u0000-\u001f\u007f]/.test(name)) {
    return {
      problem: `contains a line break or another control character: ${shown}`,
      hint: "in TOML, put a path with backslashes in single quotes: 'C:\\new'; for an environment variable, check its file for Windows line endings",
    };
  }
  if (/^(["']).*\1$/.test(name)) {
    return { problem: `has quotes in its name: ${name}`, hint: 'remove the quotes' };
  }
  if (name.includes('\ufffd')) {
    return {
      problem: `contains characters that could not be decoded: ${shown}`,
      hint: 'the source of this value is not UTF-8; save it as UTF-8',
    };
  }
  // An earlier start may have created this directory from a wrongly decoded file.
  const lossy = name.replace(/[^\0-\u007f]/gu, '\ufffd');
  if (lossy === name || !existsSync(lossy)) return null;
  return {
    problem: `is ${shown}, which does not exist, but ${JSON.stringify(lossy)} does`,
    hint: 'if that is the same directory with a garbled name, rename it; otherwise create the new directory first',
  };
}
