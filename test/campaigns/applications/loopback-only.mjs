/** Preloaded into each application: no update check or telemetry call leaves this machine, and it ends with its parent. */
import { Socket } from 'node:net';

const LOOPBACK = ['localhost', '127.0.0.1', '::1'];
const { connect } = Socket.prototype;

Socket.prototype.connect = function (...args) {
  const [first, second] = Array.isArray(args[0]) ? args[0] : args;
  const host = typeof first === 'object' ? first.host : second;
  if (typeof host !== 'string' || LOOPBACK.includes(host)) return connect.apply(this, args);
  process.nextTick(() => this.destroy(new Error(`the test allows no connection to ${host}`)));
  return this;
};

// An application has its own process group, so it would outlive an interrupted test.
const parent = process.ppid;
setInterval(() => process.ppid === parent || process.kill(process.pid, 'SIGKILL'), 1000).unref();
