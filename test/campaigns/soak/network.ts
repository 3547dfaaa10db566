/** The network between nodes: a TCP relay on loopback for each node and each peer that it dials, which can be cut. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

/** One direction of one connection. */
interface Flow {
  readonly way: string;
  readonly source: Socket;
  readonly target: Socket;
}

/** As on a real network, nothing passes a cut, not even the end of a connection, and TCP delivers it all afterwards. */
export class RelayedNetwork {
  readonly #servers: Server[] = [];
  readonly #flows = new Set<Flow>();
  readonly #cuts = new Set<string>();

  /** Opens a relay to `port`; returns the URL under which node `dialer` finds node `acceptor`. */
  async relay(dialer: number, acceptor: number, port: number): Promise<string> {
    const server = createServer({ noDelay: true }, (near) => {
      const far = connect({ host: '127.0.0.1', port, noDelay: true });
      this.#open({ way: `${dialer}>${acceptor}`, source: near, target: far });
      this.#open({ way: `${acceptor}>${dialer}`, source: far, target: near });
    });
    this.#servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Blocks traffic from `from` to `to`, whichever of them dialled. */
  cut(from: number, to: number): void {
    const way = `${from}>${to}`;
    this.#cuts.add(way);
    for (const flow of this.#flows) if (flow.way === way) flow.source.unpipe(flow.target);
  }

  /** Ends all cuts. What waited is delivered, or with `resets` lost with its connection. */
  heal(resets: boolean): void {
    const held = [...this.#flows].filter(({ way }) => this.#cuts.has(way));
    this.#cuts.clear();
    for (const flow of held) {
      if (resets) flow.source.destroy();
      if (flow.source.destroyed) this.#end(flow);
      else flow.source.pipe(flow.target);
    }
  }

  close(): void {
    for (const server of this.#servers) server.close();
    for (const { source } of this.#flows) source.destroy();
  }

  #open(flow: Flow): void {
    const { way, source, target } = flow;
    this.#flows.add(flow);
    // A killed node resets its connections; `close` follows.
    source.on('error', () => {});
    source.once('close', () => {
      if (!this.#cuts.has(way)) this.#end(flow);
    });
    if (!this.#cuts.has(way)) source.pipe(target);
  }

  #end(flow: Flow): void {
    this.#flows.delete(flow);
    flow.target.destroySoon();
  }
}
