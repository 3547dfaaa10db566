import { startNode } from 'quorlite/browser';
import { QuorliteProvider, useSyncStatus } from 'quorlite/react';
import { createRoot } from 'react-dom/client';
import { SyncStatus } from './sync-status.tsx';
import { Todos } from './todos.tsx';

const node = await startNode({ observe: ['http://127.0.0.1:4001'], offline: true });

function List() {
  // A reset database has no table until it is migrated, which ends the live query. A new key starts it again.
  const { held } = useSyncStatus();
  return <Todos key={held} client={node.client} />;
}

createRoot(document.querySelector('main')!).render(
  <QuorliteProvider source={node}>
    <List />
    <SyncStatus sync={node.sync} />
  </QuorliteProvider>,
);
