/** Preloaded into a node. A member has one URL, but each region reaches it over a different link. */
import { Socket } from 'node:net';

const ports = JSON.parse(process.env.BENCH_REDIRECTS);
const { connect } = Socket.prototype;

Socket.prototype.connect = function (...args) {
  const [options] = args.flat();
  if (ports[options.port]) options.port = ports[options.port];
  return connect.apply(this, args);
};
