/** The entry module of the worker thread. It loads the rest itself, so that a blocked caller learns of any failure. */
import { parentPort, workerData } from 'node:worker_threads';
import { heartbeat } from './heartbeat.ts';
import { HEARTBEAT_MS, LINK, type Response, type WorkerData } from './protocol.ts';

const { settings, shared, port } = workerData as WorkerData;
const words = new Int32Array(shared);

function respond(response: Response, isAsync: boolean, transfer: ArrayBuffer[] = []): void {
  port.postMessage(response, transfer);
  Atomics.add(words, LINK.responses, 1);
  Atomics.notify(words, LINK.responses);
  if (isAsync) parentPort!.postMessage(null);
}

function stop(reason: unknown): void {
  const what = reason instanceof Error ? reason.message : String(reason);
  const message = `the worker thread has stopped: ${what}`;
  respond({ id: 0, error: { code: 'STORAGE_FAILED', message } }, true);
  Atomics.store(words, LINK.hasStopped, 1);
}

function crash(reason: unknown): void {
  stop(reason);
  process.exit(1);
}

process.on('uncaughtException', crash);
process.on('unhandledRejection', crash);
process.on('exit', (code) => stop(`it exited with code ${code}`));
setInterval(heartbeat, HEARTBEAT_MS);

const serving = import('./worker/requests.ts').then(
  ({ Requests }) => new Requests(settings, respond),
);
serving.catch(crash);
parentPort!.on('message', (envelope) => void serving.then((requests) => requests.handle(envelope)));
