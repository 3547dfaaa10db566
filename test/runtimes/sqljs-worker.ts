/** A Worker whose objects run on the second engine. */
import { sqljs } from '../../src/exports/sqljs-modules.ts';
import {
  createWorker,
  type NodeConfig,
  QuorliteNode,
  type WorkerHandler,
} from '../../src/exports/worker.ts';

/** The class of its objects. */
export class OnSqljs extends QuorliteNode {
  override configure(id: number): NodeConfig {
    return { ...super.configure(id), engine: sqljs, extraEngines: ['sqlite'] };
  }
}

const worker: WorkerHandler = createWorker();
export default worker;
