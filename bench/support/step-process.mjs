/** A child process that runs Quorlite, and responds to each message `[step, ...args]` with `[result]`. */
import { fork } from 'node:child_process';
import { once } from 'node:events';

/** Calls must not overlap. If the child fails, this process exits too. */
export async function startStepProcess(program) {
  const child = fork(program);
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
