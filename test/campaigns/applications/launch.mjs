/** Replaces this Node.js process with Bun or Deno, and passes on the choice of driver. Arguments: the runtime and its own. */
import { fileURLToPath } from 'node:url';

const [runtime, ...args] = process.argv.slice(2);
const driver = process.execArgv[process.execArgv.indexOf('--import') + 1];
const preloads = driver.endsWith('/register.js') ? ['--preload', fileURLToPath(driver)] : [];

function pathOf(relative) {
  return fileURLToPath(new URL(relative, import.meta.url));
}

const FLAGS = {
  bun: ['--no-install', ...preloads, '--preload', pathOf('./loopback-bun.mjs')],
  deno: [
    'run',
    ...['read', 'write', 'env', 'sys', 'net=127.0.0.1'].map((right) => `--allow-${right}`),
    '--cached-only',
    ...preloads,
  ],
};

const executable = pathOf(`../../runtimes/node_modules/.bin/${runtime}`);
const { NODE_OPTIONS: _forNode, ...env } = process.env;
process.execve(executable, [executable, ...FLAGS[runtime], ...args], {
  ...env,
  DENO_NO_UPDATE_CHECK: '1',
});
