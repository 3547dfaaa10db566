/** A child process that runs a build of Quorlite, and responds to each message `[step, ...args]` with `[result]`. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

/** `build` is a directory with `dist/node`. Calls must not overlap. If the child fails, this process exits too. */
export async function startStepProcess(program, build = join(import.meta.dirname, '../..')) {
  const child = fork(program, [pathToFileURL(join(build, 'dist/node/index.js')).href]);
  child.on('exit', (code) => code !== 0 && process.exit(1));
  await once(child, 'message');
  return {
    async call(...step) {
      child.send(step);
      const [[result]] = await once(child, 'message');
      return result;
    },
    async stop() {
      child.disconnect();
      await once(child, 'exit');
    },
  };
}
