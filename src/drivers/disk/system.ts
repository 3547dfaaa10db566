/** The file functions for local files. They bypass the hooks of `node:fs`, which may ask the cluster. */
import * as fs from 'node:fs';
import * as entries from '../../runtime/servers/directory-entries.ts';
import * as lock from '../../runtime/servers/lock.ts';
import { withoutHooks } from '../file-calls/state.ts';

function unhooked<F extends (...args: never[]) => unknown>(run: F): F {
  return ((...args) => withoutHooks(() => run(...args))) as F;
}

export const existsSync: typeof fs.existsSync = unhooked(fs.existsSync);
export const openSync: typeof fs.openSync = unhooked(fs.openSync);
export const readdirSync: typeof fs.readdirSync = unhooked(fs.readdirSync);
export const rmdirSync: typeof fs.rmdirSync = unhooked(fs.rmdirSync);
export const statSync: typeof fs.statSync = unhooked(fs.statSync);
export const unlinkSync: typeof fs.unlinkSync = unhooked(fs.unlinkSync);
export const removeEntry: typeof entries.removeEntry = unhooked(entries.removeEntry);
export const lockFolder: typeof lock.lockFolder = unhooked(lock.lockFolder);
