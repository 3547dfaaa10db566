/** Databases that hibernate quickly. `GET /nodes/1/state` describes an object without starting its node. */
import { createWorker, QuorliteNode } from '../../src/exports/worker.ts';
import type { ObjectNode } from '../../src/runtime/workerd/object-server.ts';

export interface ObjectState {
  readonly alarm: number | null;
  readonly isAwake: boolean;
}

/** A POST to `/nodes/1/state` makes a pending alarm due now. */
export class Sleepy extends QuorliteNode {
  protected override readonly sleepMs: number = Number(this.env['SLEEP_MS']);
  #isAwake = false;

  protected override openNode(id: number): ObjectNode {
    const node = super.openNode(id);
    const shutdown = node.shutdown.bind(node);
    this.#isAwake = true;
    node.shutdown = () => shutdown().finally(() => (this.#isAwake = false));
    return node;
  }

  override async fetch(request: Request): Promise<Response> {
    if (!request.url.endsWith('/state')) return super.fetch(request);
    const storage = this.ctx.storage as unknown as { getAlarm(): Promise<number | null> };
    const alarm = await storage.getAlarm();
    if (request.method === 'POST' && alarm !== null) await this.ctx.storage.setAlarm(Date.now());
    const state: ObjectState = { alarm, isAwake: this.#isAwake };
    return Response.json(state);
  }
}

/** Needs the object's alarm for itself. */
export class Scheduled extends Sleepy {
  override async alarm(): Promise<void> {}
}

export default createWorker();
