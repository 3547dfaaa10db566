/** Preloaded into a server that has no setting for its address, so that it listens only on loopback. */
import { Server } from 'node:net';

const { listen } = Server.prototype;

Server.prototype.listen = function (port, ...rest) {
  const lacksHost = /^\d+$/.test(port) && typeof rest[0] !== 'string';
  return listen.call(this, port, ...(lacksHost ? ['127.0.0.1'] : []), ...rest);
};
