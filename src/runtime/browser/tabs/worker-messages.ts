/** What a page and the worker that runs its node say to each other. */
import { QuorliteError } from '../../../wire/error.ts';
import type { AboutNode, BrowserNodeConfig } from '../config.ts';
import type { LinkCame, LinksAsked } from '../links/link-bridge.ts';
import type { Again } from './takeover.ts';

/** From the page. */
export type ToWorker =
  /** `links`: the suffix of nodes that are reached through the page, null when there are none. */
  | { readonly type: 'start'; readonly config: BrowserNodeConfig; readonly links: string | null }
  | LinkCame
  /** A client of the node, over a port of its own. */
  | { readonly type: 'serve'; readonly port: MessagePort }
  | { readonly type: 'hash'; readonly call: number }
  | { readonly type: 'shutdown' };

/** From the worker. */
export type FromWorker =
  | LinksAsked
  /** The configuration is valid; comes before the node waits or runs. */
  | { readonly type: 'resolved'; readonly about: AboutNode }
  | { readonly type: 'waiting' }
  | { readonly type: 'running' }
  | { readonly type: 'hash'; readonly call: number; readonly answer: DatabaseHash | ErrorText }
  | {
      readonly type: 'stopped';
      readonly error: ErrorText | null;
      readonly again: Again | null;
    };

/** A hash of the whole database. All replicas have the same hash at the same log index. */
export interface DatabaseHash {
  /** The log index at which the hash was computed. */
  readonly index: number;
  /** The hash of all database pages. */
  readonly hash: string;
}

/** An error, as plain data. */
export interface ErrorText {
  readonly code: QuorliteError['code'];
  readonly message: string;
  readonly outcome: QuorliteError['outcome'];
  readonly hint: string | undefined;
}

/** An error as plain data. */
export function errorText({ code, message, outcome, hint }: QuorliteError): ErrorText {
  return { code, message, outcome, hint };
}

/** The error that was plain data. */
export function errorFrom({ code, message, outcome, hint }: ErrorText): QuorliteError {
  return new QuorliteError(code, message, { outcome, hint });
}

/** Said to who asks for something that only the tab with the node has. */
export function notHere(): QuorliteError {
  return new QuorliteError('NOT_READY', 'the node does not run in this tab');
}
