import { type OfflineNode, opfs, startNode } from 'quorlite/browser';
import type { sharing } from './sharing.js';

export type Sharing = typeof sharing;
export type Device = OfflineNode<Sharing>;

const SERVERS = ['http://127.0.0.1:4001', 'http://127.0.0.1:4002', 'http://127.0.0.1:4003'];
const backend =
  import.meta.env.MODE === 'worker'
    ? { observe: [`${location.origin}/db`], signIn: ['/token'] }
    : { observe: SERVERS, signIn: SERVERS.map((url) => `${url}/v1/dev/token`) };

// Each tab has its own session, so two tabs can be two users.
export const user = sessionStorage.getItem('user') ?? '';
export const worksOffline = sessionStorage.getItem('offline') === 'true';

export function changeSession(next: { user: string; offline: boolean }) {
  Object.assign(sessionStorage, next);
  location.reload();
}

/** Signs in as a test user. A real application returns the JWT of its identity provider. */
async function token(): Promise<string> {
  // A device without a token sends nothing, which imitates a lost connection.
  if (worksOffline) throw new Error('working offline');
  for (const url of backend.signIn) {
    const request = fetch(`${url}?${new URLSearchParams({ user })}`, { method: 'POST' });
    const response = await request.catch(() => null);
    if (response?.ok) return (await response.json()).token;
  }
  throw new Error('sign-in is not available');
}

export function startDevice() {
  return startNode<Sharing>({
    observe: backend.observe,
    offline: true,
    // The page says when lists do not fit on the device, so it can show the others.
    shared: 'partial',
    token,
    user,
    storage: opfs(`lists-${user}`),
  });
}

/** A call that fails on this device, or that needs a connection, throws and is not queued. */
export function report(error: Error) {
  alert(error.message);
}
