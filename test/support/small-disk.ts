/** Small private file systems for tests, on systems that allow user namespaces. */
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';

/**
 * A file system that exists until it is closed. Only commands run with the prefix `through` see it.
 */
export interface SmallDisk {
  readonly through: readonly string[];
  /** The path at which this process can access its files. */
  readonly outside: string;
  resize(megabytes: number): void;
  /** No file may be open for writing when the disk becomes read-only. */
  setReadOnly(isReadOnly: boolean): void;
  close(): void;
}

/** Whether a command runs here without an error. */
export function works(command: string, args: readonly string[]): boolean {
  try {
    execFileSync(command, args, { stdio: 'ignore' });
    return true;
  } catch {
    return false;
  }
}

/** Whether such a file system can be made here. */
export function canMount(): boolean {
  return works('unshare', ['-Urm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']);
}

export async function mountSmallDisk(folder: string, megabytes: number): Promise<SmallDisk> {
  mkdirSync(folder, { recursive: true });
  const script = `mount -t tmpfs -o size=${megabytes}m tmpfs "$0" && echo mounted && exec cat`;
  const holder = spawn('unshare', ['-Urm', 'sh', '-c', script, folder], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  await new Promise<void>((resolve, reject) => {
    holder.stdout.once('data', () => resolve());
    holder.once('exit', () => reject(new Error('no namespace could be made')));
  });
  const inside = ['-t', String(holder.pid), '-U', '-m', '--preserve-credentials'];
  const remount = (option: string): void => {
    execFileSync('nsenter', [...inside, 'mount', '-o', `remount,${option}`, folder]);
  };
  return {
    through: ['nsenter', ...inside],
    outside: `/proc/${holder.pid}/root${folder}`,
    resize: (size) => remount(`size=${size}m`),
    setReadOnly: (isReadOnly) => remount(isReadOnly ? 'ro' : 'rw'),
    close: () => void holder.kill('SIGKILL'),
  };
}
