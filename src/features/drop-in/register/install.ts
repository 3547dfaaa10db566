/** Installs the preload in this thread, once. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { DeclaredFiles } from '../declared-files.ts';
import { installHooks } from '../file-calls/hooks.ts';
import { hasSidecar } from '../file-calls/state.ts';
import { currentProgram, type Inheritance, setProgram } from '../program.ts';
import { realPath } from '../real-path.ts';
import { watchDenoSignals } from '../thread/signals.ts';
import { ownVariables, passToChildren, passToWorkers, projectDirectories } from './descendants.ts';
import { replaceModules } from './modules.ts';
import { guardOpens } from './unreplaced.ts';

/** `directory` is null if this thread uses its own working directory. */
export function install(parent: Inheritance | null, directory: string | null): void {
  if (currentProgram() !== undefined) return;
  let projects = parent?.projects;
  setProgram({
    get projects(): readonly string[] {
      return (projects ??= projectDirectories());
    },
    variables: parent === null ? {} : parent.variables,
    directory,
  });
  // Libraries keep the functions that `node:fs` has when they load.
  installHooks(() => {
    const url = new URL('../file-calls/handle.ts', import.meta.url);
    return createRequire(url)(fileURLToPath(url)).FILE_CALLS;
  }, ownVariables);
  replaceModules();
  passToWorkers();
  passToChildren();
  watchDenoSignals();
}

/** For a child that keeps its own driver. It can still open a mirror, which is read-only for that driver. */
export function guardOtherProgram(parent: Inheritance, driver: string, exports: unknown): void {
  const root = realPath(resolve(parent.directory, ownVariables()['QUORLITE_ROOT'] ?? ''));
  const declared = new DeclaredFiles({ QUORLITE_REPLICATED_FILES: parent.replicatedFiles }, root);
  guardOpens(
    `${driver} in another program`,
    exports,
    'run that program with quorlite/register, or with quorlite file edit',
    (path) => declared.declares(path) && !hasSidecar(path),
  );
}
