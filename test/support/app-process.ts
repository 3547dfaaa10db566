/**
 * Runs a small application with the built client in its own process, so that tests can kill or
 * pause it.
 */
import { spawn } from 'node:child_process';
import { onTestFinished } from 'vitest';
import { eventually } from './process-cluster.ts';

const CLIENT = new URL('../../dist/node/client.js', import.meta.url).href;

/** A running application. */
export interface App {
  /** Resolves when the application has printed this line. Rejects if it exits first. */
  says(line: string): Promise<void>;
  signal(signal: NodeJS.Signals): void;
}

/** Runs `code`, which has `db` and `say(line)`, until the test ends. */
export function startApp(urls: readonly string[], code: string): App {
  const program = `import { connect } from ${JSON.stringify(CLIENT)};
    const db = connect(${JSON.stringify(urls)}, { timeoutMs: 60_000 });
    const say = (line) => process.stdout.write(line + '\\n');
    ${code}`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (text) => {
    output += text;
  });
  return {
    async says(line) {
      const hasSaid = (): boolean => output.split('\n').includes(line);
      await eventually(() => hasSaid() || child.stdout.closed);
      if (!hasSaid()) throw new Error(`the application ended before it said ${line}:\n${output}`);
    },
    signal: (signal) => void child.kill(signal),
  };
}
