// A Worker that forwards each request to a Quorlite node in a Durable Object.
import { createWorker } from 'quorlite/worker';

export { QuorliteNode } from 'quorlite/worker';

export default createWorker();
