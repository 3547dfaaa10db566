import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';

/** Cumulative byte counts. */
export interface Traffic {
  readonly sent: number;
  readonly received: number;
}

export interface TrafficCounter {
  /** Returns null if no connection was observed, as happens with TLS. */
  read(): Traffic | null;
  close(): void;
}

/** Node.js publishes every outgoing TCP connection on this diagnostics channel. */
const CHANNEL = 'net.client.socket';

/** Counts the bytes of all connections that this process opens from now on. */
export function countTraffic(): TrafficCounter {
  const open = new Set<Socket>();
  let seen = false;
  let sent = 0;
  let received = 0;
  function onSocket(message: unknown): void {
    const { socket } = message as { readonly socket: Socket };
    seen = true;
    open.add(socket);
    socket.once('close', () => {
      open.delete(socket);
      sent += socket.bytesWritten;
      received += socket.bytesRead;
    });
  }
  subscribe(CHANNEL, onSocket);
  return {
    read() {
      if (!seen) return null;
      const now = { sent, received };
      for (const socket of open) {
        now.sent += socket.bytesWritten;
        now.received += socket.bytesRead;
      }
      return now;
    },
    close: () => void unsubscribe(CHANNEL, onSocket),
  };
}
