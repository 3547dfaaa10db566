/** Reports SQLite drivers that write to local files although the program was started with the preload. */
import { isLoadingOriginal } from './originals.ts';

const printed = new Set<string>();

/** `topic` identifies the warning. */
export function warnOnce(text: string, topic: string = text): void {
  if (printed.has(topic)) return;
  printed.add(topic);
  console.error(`quorlite: ${text}`);
}

export function reportBypass(driver: string, reason: string = 'by quorlite/register'): void {
  warnOnce(
    `${driver} is not replaced ${reason}. Its writes to local files do not reach the cluster`,
    driver,
  );
}

/** Finds a native driver under any name, as after an alias or in a bundle. */
export function reportAddons(report: (driver: string, exports: unknown) => void): void {
  const { dlopen } = process;
  process.dlopen = function (...args: Parameters<typeof dlopen>): void {
    dlopen.apply(this, args);
    if (isLoadingOriginal()) return;
    // Only the package counts, not the directories of the project.
    const path = args[1].replace(/\\/g, '/');
    const start = path.lastIndexOf('/node_modules/');
    const file = path.slice(
      start < 0 ? path.lastIndexOf('/') + 1 : start + '/node_modules/'.length,
    );
    // The addons of better-sqlite3, sqlite3 and their forks export these classes.
    const exports = Reflect.get(args[0], 'exports');
    const { Database, Backup } = exports ?? {};
    if (!(Database && Backup) && !/sqlite|libsql|sqlcipher/i.test(file)) return;
    report(file.startsWith('@libsql/') ? 'libsql' : /^(?:@[^/]+\/)?[^/]+/.exec(file)![0], exports);
  };
}
