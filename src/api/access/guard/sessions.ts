/**
 * Isolates the sessions of different tokens. Clients choose their session ids, and a session
 * returns retained results to any client that names it. The log therefore uses a hash of token and
 * id, which is the same on every node.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { operationBytes } from '../../../node/writes/encode-command.ts';
import { Op, writeOperation } from '../../../wire/operation.ts';
import { decodeOperation } from '../../../wire/operation-reader.ts';

const CACHE_SIZE = 256;

export function isAboutSession(operation: Uint8Array): boolean {
  return operation[0] === Op.openSession || operation[0] === Op.closeSession;
}

/** Returns the id of the session that an encoded operation opens, if any. Throws `BAD_REQUEST`. */
export function sessionOpenedBy(operation: Uint8Array): number | undefined {
  const decoded = operation[0] === Op.openSession && decodeOperation(operation);
  return decoded && 'session' in decoded ? decoded.session : undefined;
}

export class TokenSessions {
  readonly #owner: string;
  readonly #ids = new Map<number, number>();

  constructor(owner: string) {
    this.#owner = owner;
  }

  /** Maps a client's session id to the id in the log. */
  idOf(chosen: number): number {
    let id = this.#ids.get(chosen);
    if (id !== undefined) return id;
    const hash = new DataView(sha256(new TextEncoder().encode(`${this.#owner} ${chosen}`)).buffer);
    id = Number(hash.getBigUint64(0) >> 11n) || 1;
    if (this.#ids.size >= CACHE_SIZE) this.#ids.clear();
    this.#ids.set(chosen, id);
    return id;
  }

  /**
   * Rewrites the session id in an operation that opens or closes a session. Throws `BAD_REQUEST`.
   */
  renamed(operation: Uint8Array): Uint8Array {
    const decoded = isAboutSession(operation) && decodeOperation(operation);
    if (!decoded || !('session' in decoded)) return operation;
    return operationBytes((out) =>
      writeOperation(out, { ...decoded, session: this.idOf(decoded.session) }),
    );
  }
}
