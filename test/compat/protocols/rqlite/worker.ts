/** A Worker with the rqlite API. `/client` queries the Worker itself through that API. */
import { connectRqlite, enableRqlite } from '../../../../src/exports/rqlite.ts';
import { createWorker } from '../../../../src/exports/worker.ts';

export { QuorliteNode } from '../../../../src/exports/worker.ts';

enableRqlite();
const worker = createWorker();

export default {
  async fetch(request: Request, env: object): Promise<Response> {
    const { host, pathname } = new URL(request.url);
    if (pathname !== '/client') return worker.fetch(request, env);
    const db = connectRqlite(`rqlite://${host}`, { followLeader: false });
    return Response.json(await db.query('SELECT a FROM t'));
  },
};
