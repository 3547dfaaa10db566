/**
 * The preload of workers and child processes. Any Node.js program that a child starts loads it, so it is built as
 * CommonJS for old versions, and loads the rest only for a script of the same program.
 */
import { realpathSync } from 'node:fs';
import Module from 'node:module';
import { isAbsolute, join, sep } from 'node:path';
import { getEnvironmentData, isMainThread } from 'node:worker_threads';
import { currentProgram, INHERITANCE, type Inheritance } from '../program.ts';
import { reportAddons, reportBypass } from './warnings.ts';

function inherit(): void {
  if (!isMainThread) {
    const data = getEnvironmentData?.(INHERITANCE);
    if (typeof data === 'string') install(...(JSON.parse(data) as [Inheritance, string | null]));
    return;
  }
  const text = process.env[INHERITANCE];
  if (text === undefined) return;
  const parent: Inheritance = JSON.parse(text);
  if (!belongsTo(parent.projects)) {
    reportDrivers('is outside the project that preloaded quorlite/register', parent);
    return;
  }
  // A process that names the preload itself has always had its own root. Another root would select other databases.
  const flags = `${process.execArgv.join(' ')} ${process.env['NODE_OPTIONS']}`;
  const isPreloaded = /(?:quorlite|dist[\\/]+node)[\\/]+register\b/.test(flags);
  // Inherited patterns must keep matching the same files.
  const patterns = process.env['QUORLITE_REPLICATED_FILES'] ?? parent.replicatedFiles;
  const inheritsPatterns = patterns !== undefined && patterns === parent.replicatedFiles;
  install(parent, isPreloaded && !parent.isMember && !inheritsPatterns ? null : parent.directory);
}

/** Null if this runtime cannot load it. */
function loadPreload(): typeof import('./install.ts') | null {
  const canLoad = 'Bun' in globalThis || 'Deno' in globalThis || process.features.require_module;
  return canLoad ? require(join(__dirname, 'register-install.js')) : null;
}

function install(parent: Inheritance, directory: string | null): void {
  if (!('Bun' in globalThis || 'registerHooks' in Module)) {
    reportDrivers(`runs on Node.js ${process.version}, which is too old`, parent);
    return;
  }
  const preload = loadPreload();
  if (preload !== null) preload.install(parent, directory);
  else reportDrivers(`runs on Node.js ${process.version} without require() of ES modules`, parent);
}

/** Code from `--eval` or standard input belongs to the program. */
function belongsTo(projects: readonly string[]): boolean {
  const script = process.argv[1] ?? '';
  if (
    !isAbsolute(script) ||
    process.execArgv.some((flag) => /^(?:-p?e|-p|--eval|--print)\b/.test(flag))
  )
    return true;
  const paths = [script];
  try {
    paths.push(realpathSync(require.resolve(script)));
  } catch {
    // Node.js reports the missing script.
  }
  return paths.some((path) => projects.some((project) => path.startsWith(join(project, sep))));
}

/** Leaves the drivers of this process as they are, and reports those that it loads. */
function reportDrivers(reason: string, parent: Inheritance): void {
  const report = (driver: string, exports: unknown): void => {
    if (currentProgram() !== undefined) return;
    reportBypass(driver, `because ${process.argv[1] ?? 'this process'} ${reason}`);
    loadPreload()?.guardOtherProgram(parent, driver, exports);
  };
  reportAddons(report);
  const loader = Module as unknown as { _load(name: string, ...rest: unknown[]): unknown };
  const { _load: load } = loader;
  loader._load = function (name, ...rest) {
    const loaded = load.call(this, name, ...rest);
    if (/^(?:node:sqlite|(?:better-)?sqlite3)$/.test(name)) report(name, loaded);
    return loaded;
  };
}

/** A Deno process with fewer permissions could not run a driver, and would prompt for them. */
function isRestricted(): boolean {
  const permissions = Reflect.get(globalThis, 'Deno')?.permissions;
  const isGranted = (name: string): boolean => permissions.querySync({ name }).state === 'granted';
  return permissions !== undefined && !['env', 'read', 'write'].every(isGranted);
}

if (!isRestricted()) inherit();
