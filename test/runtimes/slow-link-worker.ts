/** A Worker with a node, which also acts as a client of another one. */
import { createWorker } from '../../src/exports/worker.ts';
import { transfer } from './slow-link-program.ts';

export { QuorliteNode } from '../../src/exports/worker.ts';

const worker = createWorker();

export default {
  async fetch(request: Request, env: object): Promise<Response> {
    if (!request.url.endsWith('/transfer')) return worker.fetch(request, env);
    return Response.json(await transfer(...((await request.json()) as [string, boolean])));
  },
};
