/** A Worker whose databases are backed up to R2 and hibernate quickly. */
import { type BackupBucket, backups } from '../../src/exports/backup.ts';
import {
  connect,
  createWorker,
  deleteDatabase,
  type NodeConfig,
  QuorliteNode,
  type WorkerHandler,
} from '../../src/exports/worker.ts';
import type { ObjectNamespace } from '../../src/runtime/workerd/contract.ts';
import type { ObjectNode } from '../../src/runtime/workerd/object-server.ts';

const UNREACHABLE = new Proxy({} as BackupBucket, {
  get: () => () => Promise.reject(new Error('the bucket is down')),
});

/**
 * `/nodes/1/alarm` returns the object's alarm time without starting its node. A POST to it makes a
 * pending alarm due now, and with the body `fail` every start throws.
 */
export class BackedUp extends QuorliteNode {
  protected override readonly sleepMs: number = Number(this.env['SLEEP_MS'] ?? 200);
  protected override readonly migrations = JSON.parse(String(this.env['MIGRATIONS'] ?? '[]'));
  #fails = false;

  override configure(id: number): NodeConfig {
    if (this.#fails) throw new Error('the configuration is unavailable');
    const { isDown, ...options } = JSON.parse(this.env['OPTIONS'] as string);
    const bucket = isDown ? UNREACHABLE : (this.env['BACKUPS'] as BackupBucket);
    return { ...super.configure(id), backup: backups({ bucket, to: 'shop', ...options }) };
  }

  override async fetch(request: Request): Promise<Response> {
    if (!request.url.endsWith('/alarm')) return super.fetch(request);
    const storage = this.ctx.storage as unknown as { getAlarm(): Promise<number | null> };
    const alarm = await storage.getAlarm();
    if (request.method === 'POST' && alarm !== null) {
      this.#fails = (await request.text()) === 'fail';
      await this.ctx.storage.setAlarm(Date.now());
    }
    return Response.json(alarm);
  }
}

/** Has an alarm of its own. A PUT to `/nodes/1/alarm` sets it to the time in the body, and calls the handler. */
export class Scheduled extends BackedUp {
  #stopped: Promise<void> | undefined;

  override async alarm(): Promise<void> {
    await super.alarm();
  }

  protected override openNode(id: number): ObjectNode {
    const node = super.openNode(id);
    const shutdown = node.shutdown.bind(node);
    this.#stopped = new Promise((resolve) => {
      node.shutdown = () => shutdown().finally(resolve);
    });
    return node;
  }

  /** `/nodes/1/hibernated` responds when the node has stopped. */
  override async fetch(request: Request): Promise<Response> {
    if (request.url.endsWith('/hibernated')) {
      await this.#stopped;
      return new Response();
    }
    if (request.method === 'PUT') {
      await this.ctx.storage.setAlarm(Number(await request.text()));
      await this.alarm();
    }
    return super.fetch(request);
  }
}

const nodes = createWorker();

/** `/named` reaches a standalone database: a POST runs its body as SQL, a PUT restores it with the options in its body, and a DELETE deletes it. */
async function useNamed(request: Request, namespace: ObjectNamespace): Promise<unknown> {
  if (request.method === 'DELETE') return deleteDatabase(namespace, 'named');
  const db = connect(namespace, { name: 'named' });
  try {
    if (request.method === 'PUT') return await db.backups.restore(await request.json());
    const { rows } = await db.execute(await request.text());
    await db.backups.flush();
    return rows;
  } finally {
    await db.close();
  }
}

const worker: WorkerHandler = {
  async fetch(request, env, ...rest) {
    if (!request.url.endsWith('/named')) return nodes.fetch(request, env, ...rest);
    const { QUORLITE } = env as { QUORLITE: ObjectNamespace };
    return Response.json((await useNamed(request, QUORLITE).catch(({ code }) => code)) ?? null);
  },
};
export default worker;
