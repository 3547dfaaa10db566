/**
 * The standard Worker, with objects that close their node a second after its last use and report an
 * instance id, which changes after an eviction.
 */
import {
  createWorker,
  QuorliteNode as Node,
  QuorliteObserver as Observer,
  type WorkerHandler,
} from '../../src/exports/worker.ts';

/** `/nodes/1/life` returns the instance id without starting the node. */
export class QuorliteNode extends Node {
  protected override readonly sleepMs = 1000;
  readonly #life: string = crypto.randomUUID();

  override async fetch(request: Request): Promise<Response> {
    if (new URL(request.url).pathname.endsWith('/life')) return new Response(this.#life);
    return await super.fetch(request);
  }
}

/** The same of an observer. */
export class QuorliteObserver extends Observer {
  protected override readonly sleepMs = 1000;
  readonly #life: string = crypto.randomUUID();

  override async fetch(request: Request): Promise<Response> {
    if (new URL(request.url).pathname.endsWith('/life')) return new Response(this.#life);
    return await super.fetch(request);
  }
}

const worker: WorkerHandler = createWorker();

export default worker;
