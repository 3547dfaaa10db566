/**
 * Refuses the name of a data folder that an editor, a shell or a file of variables has damaged: none is made beside the
 * one meant.
 */
import { existsSync } from 'node:fs';
import { configError, type Origins } from '../../config/problem.ts';

/**
 * The folder that `dataDir` means. Throws `CONFIG_INVALID` for a name that is damaged, unless a folder is called that.
 */
export function findDataFolder(dataDir: string, origins: Origins | undefined): string {
  if (existsSync(dataDir)) return dataDir;
  // The same letters, composed or not: some systems and editors write them anew.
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
  // A file that was read as what it is not has made this folder.
  const lossy = name.replace(/[^\0-\u007f]/gu, '\ufffd');
  if (lossy === name || !existsSync(lossy)) return null;
  return {
    problem: `is ${shown}, which does not exist, but ${JSON.stringify(lossy)} does`,
    hint: 'if that is the same directory with a garbled name, rename it; otherwise create the new directory first',
  };
}
