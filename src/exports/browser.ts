/**
 * `quorlite/browser`: nodes and clients in browsers. In a browser bundle, `quorlite` resolves to
 * this.
 */

export type { BrowserNodeConfig } from '../runtime/browser/config.ts';
export { connect } from '../runtime/browser/connect.ts';
export type { BroughtLinks, OpenLinks } from '../runtime/browser/links/custom-links.ts';
export { type RtcOptions, rtcLinks } from '../runtime/browser/links/rtc-links.ts';
export type { RtcSignal } from '../runtime/browser/links/rtc-transport.ts';
export { type BrowserNode, startNode } from '../runtime/browser/start-node.ts';
export type { BrowserStorage } from '../runtime/browser/storage/contract.ts';
export {
  indexedDb,
  memory,
  opfs,
  removeBrowserStorage,
} from '../runtime/browser/storage/locations.ts';
export type { DatabaseHash } from '../runtime/browser/tabs/worker-messages.ts';
export type { ConnectOptions } from '../runtime/connect.ts';
export * from './shared-node.ts';
