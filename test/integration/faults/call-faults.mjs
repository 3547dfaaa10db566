/**
 * Intercepts the file, socket and thread calls that the built package makes on this thread, and fails those that
 * `faults.choose` selects. Import it before the package.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { constants } from 'node:os';
import threads from 'node:worker_threads';

/** `choose` receives the name of a call and the package's stack frames. It returns an error code, or null. */
export const faults = { choose: () => null };

/** The calls that need a new descriptor. */
export const OPENS = /^(open|readdir|readFile|writeFile|connect|accept|Worker)(Sync)?$/;

Error.stackTraceLimit = 30;

function faultOf(name) {
  const frames = new Error().stack.match(/dist[\\/]node[\\/][^)\n]+/g);
  const code = frames && faults.choose(name, frames);
  return code ? Object.assign(new Error(`${code}: injected into ${name}`), { code }) : null;
}

/** `fail` reports the error as the call would. */
function intercept(owner, method, name, fail) {
  const original = owner[method];
  function intercepted(...args) {
    const error = faultOf(name);
    return error === null ? original.apply(this, args) : fail.call(this, error, args, original);
  }
  owner[method] = Object.assign(intercepted, original);
}

function raise(error) {
  throw error;
}

const reject = (error) => Promise.reject(error);
const callBack = (error, args) => process.nextTick(args.at(-1), error);

const handle = await fs.promises.open(process.execPath);
await handle.close();
for (const name of ['read', 'readFile', 'stat', 'sync', 'write', 'writeFile'])
  intercept(Object.getPrototypeOf(handle), name, `handle.${name}`, reject);

for (const name of Object.keys(fs.promises)) {
  if (typeof fs.promises[name] === 'function') intercept(fs.promises, name, name, reject);
}
for (const name of Object.keys(fs)) {
  const canThrow = name.endsWith('Sync') && name !== 'existsSync' && name !== 'closeSync';
  if (canThrow && fs[name]) intercept(fs, name, name, raise);
}
for (const name of ['fsync', 'fdatasync']) intercept(fs, name, name, callBack);
// The system frees a descriptor even if its close fails.
intercept(fs, 'closeSync', 'closeSync', (error, [fd], close) => {
  close(fd);
  throw error;
});

intercept(net.Socket.prototype, 'connect', 'connect', function (error) {
  this.connecting = true;
  process.nextTick(() => this.destroy(error));
  return this;
});
for (const method of ['_write', '_writev'])
  intercept(net.Socket.prototype, method, 'send', callBack);

// No code of the package is on the stack when a connection is accepted.
const { emit } = net.Server.prototype;
net.Server.prototype.emit = function (event, ...args) {
  const code = event === 'connection' && faults.choose('accept', []);
  if (!code) return emit.call(this, event, ...args);
  args[0].destroy();
  const errno = -constants.errno[code];
  return emit.call(this, 'error', Object.assign(new Error(`accept ${code}`), { code, errno }));
};

// A background sync fails on its own thread, if its descriptor is invalid.
const { postMessage } = threads.Worker.prototype;
threads.Worker.prototype.postMessage = function (message, ...rest) {
  const fails = message?.fd !== undefined && faultOf('backgroundSync') !== null;
  return postMessage.call(this, fails ? { ...message, fd: 2 ** 30 } : message, ...rest);
};
threads.Worker = class extends threads.Worker {
  constructor(...args) {
    const error = faultOf('Worker');
    if (error !== null) throw error;
    super(...args);
  }
};
syncBuiltinESMExports();
