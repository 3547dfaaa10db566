/** The messages between a web page and the worker that runs its node. */
import { QuorliteError } from '../../../wire/error.ts';
import type { AboutNode, BrowserNodeConfig } from '../config.ts';
import type { LinkCame, LinksAsked } from '../links/link-bridge.ts';
import type { Again } from './takeover.ts';

export type ToWorker =
  /** `links` is the host name suffix of the page's custom transport, or null. */
  | { readonly type: 'start'; readonly config: BrowserNodeConfig; readonly links: string | null }
  | LinkCame
  /** Serves a client over `port`. */
  | { readonly type: 'serve'; readonly port: MessagePort }
  | { readonly type: 'hash'; readonly call: number }
  | { readonly type: 'shutdown' };

export type FromWorker =
  | LinksAsked
  /** The configuration is valid. Precedes `waiting` and `running`. */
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

/** A `QuorliteError` as cloneable data. */
export interface ErrorText {
  readonly code: QuorliteError['code'];
  readonly message: string;
  readonly outcome: QuorliteError['outcome'];
  readonly hint: string | undefined;
}

export function errorText({ code, message, outcome, hint }: QuorliteError): ErrorText {
  return { code, message, outcome, hint };
}

export function errorFrom({ code, message, outcome, hint }: ErrorText): QuorliteError {
  return new QuorliteError(code, message, { outcome, hint });
}

export function notHere(): QuorliteError {
  return new QuorliteError('NOT_READY', 'the node does not run in this tab');
}
