/**
 * Keeps the sessions of tokens apart. Clients choose the ids of their sessions, and a session gives kept results to whoever names it; so the
 * log gets a hash of token and id, the same at every node.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { operationBytes } from '../../../node/writes/encode-command.ts';
import { decodeOperation, Op, writeOperation } from '../../../wire/operation.ts';

/** Ids of one token that need no second hash. */
const KEPT = 256;

/** Whether an encoded operation opens or closes a session. */
export function isAboutSession(operation: Uint8Array): boolean {
  return operation[0] === Op.openSession || operation[0] === Op.closeSession;
}

/** The session that an encoded operation opens, if it does. Throws `BAD_REQUEST`. */
export function sessionOpenedBy(operation: Uint8Array): number | undefined {
  const decoded = operation[0] === Op.openSession && decodeOperation(operation);
  return decoded && 'session' in decoded ? decoded.session : undefined;
}

/** The sessions of one token. */
export class OwnSessions {
  readonly #owner: string;
  readonly #ids = new Map<number, number>();

  constructor(owner: string) {
    this.#owner = owner;
  }

  /** What the log calls a session. */
  idOf(chosen: number): number {
    let id = this.#ids.get(chosen);
    if (id !== undefined) return id;
    const hash = new DataView(sha256(new TextEncoder().encode(`${this.#owner} ${chosen}`)).buffer);
    id = Number(hash.getBigUint64(0) >> 11n) || 1;
    if (this.#ids.size >= KEPT) this.#ids.clear();
    this.#ids.set(chosen, id);
    return id;
  }

  /** The operation with that id, where it names a session. Throws `BAD_REQUEST`. */
  renamed(operation: Uint8Array): Uint8Array {
    const decoded = isAboutSession(operation) && decodeOperation(operation);
    if (!decoded || !('session' in decoded)) return operation;
    return operationBytes((out) =>
      writeOperation(out, { ...decoded, session: this.idOf(decoded.session) }),
    );
  }
}
