/** The Raft endpoint, at which nodes connect to each other. */

/** Relative to a node's URL. */
export const RAFT_PATH = '/raft';

/** Returns the endpoint's WebSocket URL for a node's `http`, `https`, `ws` or `wss` URL. */
export function raftEndpoint(url: string): string {
  const endpoint = new URL(url);
  if (endpoint.protocol === 'http:') endpoint.protocol = 'ws:';
  else if (endpoint.protocol === 'https:') endpoint.protocol = 'wss:';
  endpoint.pathname = endpoint.pathname.replace(/\/+$/, '') + RAFT_PATH;
  endpoint.search = '';
  endpoint.hash = '';
  return endpoint.href;
}
