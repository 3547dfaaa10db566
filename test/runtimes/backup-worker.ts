/** A Worker whose databases are backed up to R2 and hibernate quickly. */
import { type BackupBucket, backups } from '../../src/exports/backup.ts';
import {
  createWorker,
  type NodeConfig,
  QuorliteNode,
  type WorkerHandler,
} from '../../src/exports/worker.ts';

/** `/nodes/1/alarm` returns the object's alarm time without starting its node. */
export class BackedUp extends QuorliteNode {
  protected override readonly sleepMs = 200;

  override configure(id: number): NodeConfig {
    const options = JSON.parse(this.env['OPTIONS'] as string);
    const bucket = this.env['BACKUPS'] as BackupBucket;
    return { ...super.configure(id), backup: backups({ bucket, to: 'shop', ...options }) };
  }

  override async fetch(request: Request): Promise<Response> {
    if (!request.url.endsWith('/alarm')) return super.fetch(request);
    const storage = this.ctx.storage as unknown as { getAlarm(): Promise<number | null> };
    return Response.json(await storage.getAlarm());
  }
}

const worker: WorkerHandler = createWorker();
export default worker;
