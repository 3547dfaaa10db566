/**
 * The functions of `node:fs` that take a path, for Quorlite's own files. They bypass the hooks of the drop-in drivers, which
 * may ask the cluster, and so the very node that makes the call.
 */
import hooked, * as fs from 'node:fs';
import * as promises from 'node:fs/promises';

/** The key of `HookState` on `node:fs`. The hooks may belong to another copy of the package, or be installed later. */
const HOOK_STATE = Symbol.for('quorlite/file-hooks/1');

function unhooked<Module, Name extends keyof Module>(module: Module, name: Name): Module[Name] {
  function call(...args: unknown[]): unknown {
    const run = module[name] as (...args: unknown[]) => unknown;
    const state: { isInside: boolean } | undefined = Reflect.get(hooked, HOOK_STATE);
    if (state === undefined || state.isInside) return run(...args);
    state.isInside = true;
    try {
      return run(...args);
    } finally {
      state.isInside = false;
    }
  }
  return call as Module[Name];
}

export const accessSync: typeof fs.accessSync = unhooked(fs, 'accessSync');
export const copyFileSync: typeof fs.copyFileSync = unhooked(fs, 'copyFileSync');
export const existsSync: typeof fs.existsSync = unhooked(fs, 'existsSync');
export const lchownSync: typeof fs.lchownSync = unhooked(fs, 'lchownSync');
export const linkSync: typeof fs.linkSync = unhooked(fs, 'linkSync');
export const lstatSync: typeof fs.lstatSync = unhooked(fs, 'lstatSync');
export const openSync: typeof fs.openSync = unhooked(fs, 'openSync');
export const readdirSync: typeof fs.readdirSync = unhooked(fs, 'readdirSync');
export const readFileSync: typeof fs.readFileSync = unhooked(fs, 'readFileSync');
export const readlinkSync: typeof fs.readlinkSync = unhooked(fs, 'readlinkSync');
export const renameSync: typeof fs.renameSync = unhooked(fs, 'renameSync');
export const rmdirSync: typeof fs.rmdirSync = unhooked(fs, 'rmdirSync');
export const statSync: typeof fs.statSync = unhooked(fs, 'statSync');
export const truncateSync: typeof fs.truncateSync = unhooked(fs, 'truncateSync');
export const unlinkSync: typeof fs.unlinkSync = unhooked(fs, 'unlinkSync');
export const writeFileSync: typeof fs.writeFileSync = unhooked(fs, 'writeFileSync');

export const lchown: typeof promises.lchown = unhooked(promises, 'lchown');
export const link: typeof promises.link = unhooked(promises, 'link');
export const open: typeof promises.open = unhooked(promises, 'open');
export const readdir: typeof promises.readdir = unhooked(promises, 'readdir');
export const rename: typeof promises.rename = unhooked(promises, 'rename');
export const rmdir: typeof promises.rmdir = unhooked(promises, 'rmdir');
export const stat: typeof promises.stat = unhooked(promises, 'stat');
export const unlink: typeof promises.unlink = unhooked(promises, 'unlink');
