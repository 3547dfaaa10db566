/** A real node that shares the lists, with the options for its users' devices. */
import { onTestFinished } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import type { StartOptions } from '../../src/runtime/servers/running-node.ts';
import { Provider } from './jwt-provider.ts';
import { LISTS, LISTS_SCHEMA } from './sharing.ts';

export const SECRET = 'the-secret-of-a-sharing-server-in-a-test';

/** An action that needs a connection. */
const join = {
  allow: { if: 'SELECT 1 FROM lists WHERE id = :group' },
  run: ["INSERT INTO members (list, user, role) VALUES (:group, :user, 'editor')"],
};

export async function startSharingServer(options: StartOptions = {}) {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const server = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    secretApi: SECRET,
    jwt: await provider.listen(),
    ...options,
  });
  onTestFinished(server.shutdown);
  await server.client.batch(LISTS_SCHEMA);
  await server.client.share({ ...LISTS, actions: { ...LISTS.actions, join } });
  function optionsOf(sub: string) {
    const token = provider.issue({ sub, scope: 'quorlite:sync' });
    return { observe: [server.url], offline: true, shared: true, token, log: 'silent' } as const;
  }
  return { server, provider, optionsOf };
}
