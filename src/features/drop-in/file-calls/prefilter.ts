/** Decides cheaply whether a call may concern a database. `quorlite/register` loads this before any driver. */
import { join, resolve, sep } from 'node:path';
import { isPermitted } from '../../../util/permissions.ts';
import { DeclaredFiles } from '../declared-files.ts';
import {
  hasDatabaseExtension,
  hasSourceName,
  JOURNAL_SUFFIX,
  SIDECAR_SUFFIX,
} from '../mirror/file-names.ts';
import { currentProgram, withInherited } from '../program.ts';
import { realPath } from '../real-path.ts';
import {
  fs,
  type HookState,
  hasSidecar,
  hookState,
  isPackage,
  isRecursive,
  type Kind,
  pathIn,
  withoutHooks,
} from './state.ts';

/** How long, and how many, real paths of directories are kept for tests. */
const CACHE = { ms: 100, entries: 1000 } as const;

const { existsSync, lstatSync } = fs;
/** Bound now, because a test framework may replace the clock later. */
const { now } = Date;
/** Null for a directory that leads to no declared file. */
const realDirectories = new Map<string, string | null>();
let cached: { at: number; cwd: string; declared?: DeclaredFiles } = { at: 0, cwd: '' };
let provisional: { readonly key: string; readonly declared: DeclaredFiles } | undefined;

/** Null without `QUORLITE_REPLICATED_FILES`. */
export function declaredForCalls(): DeclaredFiles | null {
  const state = hookState();
  const declared = state && (state.declared ?? provisionalDeclarations(state));
  return declared && !declared.isEmpty ? declared : null;
}

/** Until it opens a database, the program may change its environment or its working directory. */
function provisionalDeclarations({ variables }: HookState): DeclaredFiles | null {
  if (variables === undefined || !isPermitted('env')) return null;
  const own = variables();
  const program = currentProgram();
  const patterns =
    own['QUORLITE_REPLICATED_FILES'] ?? program?.variables?.['QUORLITE_REPLICATED_FILES'];
  if (!patterns) return null;
  try {
    const directory = program?.directory ?? process.cwd();
    const key = `${patterns}\0${own['QUORLITE_REPLACEABLE_FILES']}\0${own['QUORLITE_ROOT']}\0${directory}`;
    if (provisional?.key !== key) {
      const env = withInherited(own) ?? {};
      const root = realPath(resolve(directory, env['QUORLITE_ROOT'] ?? ''));
      provisional = { key, declared: new DeclaredFiles(env, root) };
    }
    return provisional.declared;
  } catch {
    // Opening a database reports the invalid setting.
    return null;
  }
}

/** It runs for every call, including those that load modules. */
export function mayConcernDatabase(
  state: HookState,
  kind: Kind,
  args: readonly unknown[],
): boolean {
  if (kind === 'glob')
    return declaredForCalls() !== null && isPermitted('read', pathIn(args[1]) ?? '.');
  if (kind === 'close') return state.descriptors.has(args[0] as number);
  if (kind === 'sync') return !!state.descriptors.get(args[0] as number)?.synced;
  if (typeof args[0] === 'number')
    return (kind === 'read' || kind === 'stat') && !!state.descriptors.get(args[0])?.use;
  const declared = declaredForCalls();
  if (declared === null) return false;
  const path = pathIn(args[0]);
  // Looking at the path must not ask for a permission that the call itself does not need.
  if (path === null || !isPermitted('read', path + SIDECAR_SUFFIX)) return false;
  switch (kind) {
    case 'exists':
    case 'stat':
      return mayTestDeclared(state, declared, path);
    case 'read':
      return mayReadDatabase(state, declared, path);
    case 'open':
      return args[1] === 'r' || args[1] === undefined || typeof args[1] === 'function'
        ? mayReadDatabase(state, declared, path)
        : mayBeDatabase(state, path);
    case 'removeDirectory':
      return !isPackage(path);
    case 'list':
      return !isPackage(path) && leadsToDeclared(path);
    case 'copy':
    case 'link':
      return mayBeDatabase(state, path) || mayBeDatabase(state, pathIn(args[1]));
    case 'copyTree':
    case 'rename':
      return isTree(path) || mayConcernDatabase(state, 'copy', args);
    case 'remove':
      return (isRecursive({ args }) && !isPackage(path)) || mayBeDatabase(state, path);
    default:
      return mayBeDatabase(state, path);
  }
}

function hasDatabaseName({ names }: HookState, path: string): boolean {
  return hasDatabaseExtension(path) || (names.size > 0 && names.has(path.slice(nameStart(path))));
}

export function mayBeDatabase(state: HookState, path: string | null): boolean {
  const file = path?.replace(JOURNAL_SUFFIX, '');
  return (
    file !== undefined &&
    (hasDatabaseName(state, file) || hasSidecar(file) || leadsToDeclared(file))
  );
}

function isTree(path: string): boolean {
  return !isPackage(path) && existsSync(`${path}/.`);
}

export function mayTestDeclared(state: HookState, declared: DeclaredFiles, path: string): boolean {
  const name = path.slice(nameStart(path));
  const entry = inRealDirectory(declared, path, name);
  if (hasDatabaseExtension(name) || state.names.has(name))
    return (entry !== null && declared.mayContain(entry)) || isLink(path);
  if (entry === null) return false;
  const real = declared.links.includes(entry) ? realPath(entry) : entry;
  if (!declared.mayContain(real) || isCode(path)) return false;
  return declared.declares(real) || !existsSync(path);
}

function isLink(path: string): boolean {
  try {
    const stats = withoutHooks(() => lstatSync(path, { throwIfNoEntry: false }));
    return stats?.isSymbolicLink() === true;
  } catch {
    // The original function has its own error for that.
    return false;
  }
}

function mayReadDatabase(state: HookState, declared: DeclaredFiles, path: string): boolean {
  return hasDatabaseName(state, path) || (!isCode(path) && declared.declares(realPath(path)));
}

/** Whether the path is declared, or on the way to a declared one. */
function leadsToDeclared(path: string): boolean {
  return declaredForCalls()?.mayContain(realPath(path)) === true;
}

/** Loaders test for many such paths. */
function isCode(path: string): boolean {
  return isPackage(path) || hasSourceName(path);
}

function nameStart(path: string): number {
  const slash = path.lastIndexOf('/');
  return (sep === '/' ? slash : Math.max(slash, path.lastIndexOf(sep))) + 1;
}

/** Resolves all names but the last, usually without a system call. Null if the directory leads to no declared file. */
function inRealDirectory(declared: DeclaredFiles, path: string, name: string): string | null {
  if (name === '' || name === '.' || name === '..') return realPath(path);
  const cwd = path.startsWith('/') ? cached.cwd : process.cwd();
  const isOld = Math.abs(now() - cached.at) > CACHE.ms;
  const hasChanged = cwd !== cached.cwd || declared !== cached.declared;
  if (isOld || hasChanged || realDirectories.size >= CACHE.entries) {
    realDirectories.clear();
    cached = { at: now(), cwd, declared };
  }
  const directory = path.slice(0, -name.length);
  let real = realDirectories.get(directory);
  if (real === undefined) {
    const resolved = join(realPath(directory || '.'), sep);
    const hasLink = declared.links.some((link) => link.startsWith(resolved));
    real = hasLink || declared.mayContain(resolved) ? resolved : null;
    realDirectories.set(directory, real);
  }
  return real === null ? null : real + name;
}
