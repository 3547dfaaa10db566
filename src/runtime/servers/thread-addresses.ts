/** The addresses of the nodes that run on this thread. A call that blocks the thread must not wait for one of them. */
import { addressOfUrl, formatHostPort } from '../../config/address.ts';

/** A global, because the node and a drop-in driver can come from different copies of the package. */
const ADDRESSES = Symbol.for('quorlite.thread-addresses');

function addressesByNode(): Map<object, Set<string>> {
  return ((globalThis as { [ADDRESSES]?: Map<object, Set<string>> })[ADDRESSES] ??= new Map());
}

function addressOf(url: string): string {
  const { host, port } = addressOfUrl(url);
  const isThisMachine = ['127.0.0.1', '::1', '0.0.0.0', '::'].includes(host);
  return formatHostPort({ host: isThisMachine ? 'localhost' : host, port });
}

/** `node` is any object that identifies the node. */
export function addThreadAddress(node: object, url: string): void {
  if (!URL.canParse(url)) return;
  const addresses = addressesByNode().get(node) ?? new Set<string>();
  addressesByNode().set(node, addresses.add(addressOf(url)));
}

export function removeThreadAddresses(node: object): void {
  addressesByNode().delete(node);
}

export function isServedByThisThread(url: string): boolean {
  const all = [...addressesByNode().values()];
  return all.some((addresses) => URL.canParse(url) && addresses.has(addressOf(url)));
}
