/** Facts about the machine and the environment. On Deno each needs a permission, and none of these functions prompts for it. */
import { readFileSync, statfsSync } from 'node:fs';
import { constants, homedir, hostname, tmpdir, totalmem } from 'node:os';
import { isPermitted, requirePermission } from '../../util/permissions.ts';
import { blockingCall } from './blocking-calls.ts';

/** The lower of the machine's memory and the container's limit, in bytes; 0 if unknown. */
export function processMemory(): number {
  // Without a limit, `constrainedMemory` returns 0 or a huge value.
  const read = (): number => Math.min(totalmem(), process.constrainedMemory() || Infinity);
  return ifAvailable('systemMemoryInfo', read) ?? 0;
}

/** True also if Deno hides the user. */
export function mayBeRoot(): boolean {
  return !isPermitted('sys', 'uid') || process.geteuid?.() === 0;
}

/** In bytes; null if unknown. */
export function machineMemory(): number | null {
  return ifAvailable('systemMemoryInfo', totalmem);
}

/** Whether `ulimit -v` is set on Linux; false if unknown. */
export function hasAddressSpaceLimit(): boolean {
  // Deno opens `/proc` only with all permissions.
  if (process.platform !== 'linux' || 'Deno' in globalThis) return false;
  try {
    return /^Max address space\s+\d/m.test(readFileSync('/proc/self/limits', 'latin1'));
  } catch {
    return false;
  }
}

/** The free and total bytes of the file system at `path`; null if unknown. */
export function diskSpace(path: string): { readonly free: number; readonly size: number } | null {
  const stats = ifAvailable('statfs', () => blockingCall(() => statfsSync(path)));
  return stats && { free: stats.bavail * stats.bsize, size: stats.blocks * stats.bsize };
}

/** Linux's numbers for NFS, FUSE, 9P, CIFS and SMB2. */
const NETWORK_TYPES = [0x6969, 0x65735546, 0x01021997, 0xff534d42, 0xfe534d42];

/** Whether `path` is on a network file system; false if unknown. */
export function isOnNetwork(path: string): boolean {
  const stats = ifAvailable('statfs', () => statfsSync(path));
  return stats !== null && NETWORK_TYPES.includes(stats.type);
}

/** Null if the user has none, or it is unknown. */
export function homeDirectory(): string | null {
  return ifAvailable('homedir', homedir) || null;
}

export function signalNumber(signal: NodeJS.Signals): number {
  return constants.signals[signal];
}

/** Null without the permission, or if the system cannot answer. */
function ifAvailable<T>(kind: string, read: () => T): T | null {
  if (!isPermitted('sys', kind)) return null;
  try {
    return read();
  } catch {
    return null;
  }
}

/** Throws `CONFIG_INVALID` without the permission. */
export function hostName(): string {
  requirePermission('sys', 'hostname');
  return hostname();
}

/** Throws `CONFIG_INVALID` without the permission, because treating a variable as unset would ignore a setting. */
export function variable(name: string): string | undefined {
  requirePermission('env', name);
  return process.env[name];
}

/** Throws `CONFIG_INVALID` without the permission. */
export function allVariables(): NodeJS.ProcessEnv {
  requirePermission('env');
  return process.env;
}

/** Throws `CONFIG_INVALID` without the permission to find the directory, or to write to it. */
export function temporaryDirectory(): string {
  // `tmpdir` reads these until one is set.
  (process.platform === 'win32' ? ['TEMP', 'TMP'] : ['TMPDIR', 'TMP', 'TEMP']).some(variable);
  const path = tmpdir();
  requirePermission('write', path);
  return path;
}
