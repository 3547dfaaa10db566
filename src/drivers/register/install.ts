/** Installs the preload in this thread, once. */
import { currentProgram, type Inheritance, setProgram } from '../program.ts';
import { passToChildren, passToWorkers, projectDirectories } from './descendants.ts';
import { answerFileChecks } from './file-checks.ts';
import { replaceModules } from './modules.ts';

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
    // A file check can start a node, which a child that never loads a driver must not do.
    onDriverLoad: answerFileChecks,
  });
  replaceModules();
  passToWorkers();
  passToChildren();
}
