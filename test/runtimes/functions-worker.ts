/** A Worker whose objects have a JavaScript function. */
import {
  createWorker,
  type NodeConfig,
  QuorliteNode,
  type WorkerHandler,
} from '../../src/exports/worker.ts';

/** The class of its objects. */
export class WithFunctions extends QuorliteNode {
  override configure(id: number): NodeConfig {
    return { ...super.configure(id), functions: { twice: (n: number) => 2 * n } };
  }
}

const worker: WorkerHandler = createWorker();
export default worker;
