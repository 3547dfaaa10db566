/** Starts a thread from source text, which needs no file, so bundles and compiled executables can run it. */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { isPermitted } from '../../util/permissions.ts';

/** The runtime evaluates the text as CommonJS or as a module, depending on its flags. */
const PRELUDE = `
const load = process.getBuiltinModule;
const fs = load('node:fs');
const { parentPort, workerData } = load('node:worker_threads');`;

/** `script` can use `fs`, `parentPort` and `workerData`. Returns null if threads are not permitted. */
export function startScriptThread(script: string, options: WorkerOptions = {}): Worker | null {
  // The application's flags would load its preloads again, but its permissions must be inherited.
  const execArgv = Reflect.get(process, 'permission') ? undefined : [];
  // By default, a worker copies the whole environment.
  const env = isPermitted('env') ? undefined : {};
  try {
    // `quorlite/register` installs no hooks in a thread of this name.
    const all = { env, ...options, name: 'quorlite', eval: true, execArgv };
    return new Worker(`{${PRELUDE}${script}}`, all);
  } catch {
    return null;
  }
}
