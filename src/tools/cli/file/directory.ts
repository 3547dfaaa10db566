/** Applies a `quorlite file` command to every database file below a directory. */
import { type Stats, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { withoutHooks } from '../../../features/drop-in/file-calls/state.ts';
import { hasDatabaseExtension } from '../../../features/drop-in/mirror/file-names.ts';
import { inspect, isSqliteFile } from '../../../features/drop-in/mirror/stamp.ts';
import { walk } from '../../../features/drop-in/mirror/walk.ts';
import { isWithin, realPath } from '../../../features/drop-in/real-path.ts';
import { runAsync } from '../../../features/drop-in/task.ts';
import type { ThreadFiles } from '../../../features/drop-in/thread/files.ts';
import { hasCode } from '../../../features/drop-in/thread/worker/retry.ts';
import { codeOf } from '../../../runtime/servers/directory-entries.ts';
import { QuorliteError } from '../../../util/error.ts';
import { ExitCode } from '../command.ts';
import { describeError, exitCodeOf, printError } from '../errors.ts';
import type { Output } from '../output.ts';

const CONCURRENCY = 4;
const PROGRESS_FILES = 500;

function statOf(path: string): Stats | undefined {
  return withoutHooks(() => statSync(path, { throwIfNoEntry: false }));
}

/** A directory that only the cluster has is written with a trailing slash. */
export function isDirectory(path: string): boolean {
  return statOf(path)?.isDirectory() ?? /[\\/]$/.test(path);
}

/** The paths outside the directory to which declared entries lead, through symbolic links in it. */
function linkTargets(files: ThreadFiles, directory: string): string[] {
  const reached = new Set([directory]);
  for (const path of reached)
    for (const link of files.declared.links) if (isWithin(path, link)) reached.add(realPath(link));
  return [...reached].filter((path) => !isWithin(directory, path));
}

/** The mirrors and replicated SQLite files on this machine. It reports what it skips although it may be a database. */
export function filesOnDisk(files: ThreadFiles, start: string, output: Output): string[] {
  files.expectDeclarations(start);
  const found: string[] = [];
  const skip = (path: string, why: string): void => output.note(`skipped ${path}: ${why}`, 'warn');
  // A link's target can also have the files of other applications.
  const isIncluded = (path: string): boolean =>
    isWithin(start, path) || files.declared.mayContain(path);
  const directories = walk([start, ...linkTargets(files, start).filter(isDirectory)], {
    enters: (directory) => isIncluded(directory) && !files.isInDataDirectory(directory),
    onError(_, error) {
      if (codeOf(error) !== 'ENOENT') throw error;
    },
  });
  function add(path: string): void {
    const { stamp } = inspect(path);
    const pathClass = files.declared.classOf(path);
    const isNamed = hasDatabaseExtension(path);
    if (stamp !== undefined) found.push(path);
    else if (pathClass === 'local') return;
    else if (!isNamed && !isSqliteFile(path)) return;
    else if (pathClass === 'undeclared') skip(path, 'QUORLITE_REPLICATED_FILES does not match it');
    else found.push(path);
  }
  for (const [directory, entries] of directories) {
    for (const entry of entries) {
      const path = join(directory, entry.name);
      const isDeclaredLink = files.declared.links.includes(path);
      if (!isDeclaredLink && !isIncluded(path)) continue;
      const target = entry.isSymbolicLink() ? statOf(path) : entry;
      if (target?.isFile()) add(realPath(path));
      else if (target?.isDirectory() && !isDeclaredLink)
        skip(path, 'it is a symbolic link to a directory');
    }
  }
  return found;
}

/** Includes the files that this machine lacks. Throws `FORBIDDEN` if some may be hidden from the token. */
export async function filesInCluster(files: ThreadFiles, directory: string): Promise<string[]> {
  const lists = [await list(files, directory)];
  for (const target of linkTargets(files, directory)) {
    const paths = await list(files, isDirectory(target) ? target : dirname(target));
    lists.push(paths.filter((path) => isWithin(target, path) && files.declared.declares(path)));
  }
  return lists.flat();
}

async function list(files: ThreadFiles, path: string): Promise<readonly string[]> {
  await runAsync(files.request({ op: 'expectListable', path }));
  return runAsync(files.request({ op: 'list', path, depth: 'names', files: [] }));
}

export interface DirectoryCommand<T> {
  readonly directory: string;
  readonly paths: readonly string[];
  run(path: string): Promise<T>;
  /** A few words, by which the files are also counted. */
  label(result: T): string;
}

/** A file that fails does not stop the others, but a failure of the cluster does. Returns the exit code. */
export async function runOnAll<T>(command: DirectoryCommand<T>, output: Output): Promise<number> {
  const { directory, run, label } = command;
  const paths = [...new Set(command.paths)].sort();
  if (paths.length === 0)
    throw new QuorliteError('NOT_FOUND', `there is no database file in ${directory}`);
  const results = new Map<string, T>();
  const failures: { path: string; error: unknown }[] = [];
  const queue = paths.values();
  let fatal: unknown;
  async function work(): Promise<void> {
    for (const path of queue) {
      if (fatal !== undefined) return;
      try {
        results.set(path, await run(path));
        if (results.size % PROGRESS_FILES === 0 && !output.json)
          output.note(`${results.size} of ${paths.length} files`, 'dim');
      } catch (error) {
        if (exitCodeOf(error) === ExitCode.noQuorum || hasCode(error, 'UNAUTHENTICATED'))
          fatal = error;
        failures.push({ path, error: describeError(error) });
        if (output.json) continue;
        output.note(`${path}:`);
        printError(error, output);
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  const done = paths.filter((path) => results.has(path));
  output.result({ directory, files: done.map((path) => results.get(path)), failures }, () => {
    const counts = new Map<string, number>();
    for (const path of done) {
      const text = label(results.get(path)!);
      counts.set(text, (counts.get(text) ?? 0) + 1);
      output.line(`${text.padEnd(19)}${path}`);
    }
    if (failures.length > 0) counts.set('failed', paths.length - done.length);
    output.line([...counts].map(([text, count]) => `${text}: ${count}`).join(', '));
  });
  if (fatal !== undefined) return exitCodeOf(fatal);
  return failures.length > 0 ? ExitCode.failed : ExitCode.ok;
}
