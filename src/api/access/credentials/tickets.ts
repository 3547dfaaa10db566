/**
 * Tickets: one-minute tokens for `EventSource`, which cannot send headers. A ticket names its
 * holder and is signed with the node's secrets. Any node can therefore verify it without a write,
 * and its key is not in the database.
 */
import { fromBase64, toBase64 } from '@exodus/bytes/base64.js';
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Stretch } from '../../../wire/access/token-proof.ts';
import { createTokenVerifier } from '../../../wire/access/token-verifier.ts';
import type { Holder } from '../contract.ts';
import { equalsSecret } from './bearer.ts';

export const TICKET_MS = 60_000;

/** Release 0.7 puts a `d` before the date of some tickets. */
const FORM = /^(qls_d?(\d{1,16})\.([\w~-]{1,16000}))\.([\da-f]{64})$/;
const encoder = new TextEncoder();

/** Databases may share their secrets, so a signature alone does not show which one issued a ticket. */
export interface BoundHolder extends Holder {
  /** Identifies that database. */
  readonly realm: string;
}

/** A stored token is named by its random id, which only its own database knows. */
export type TicketHolder = BoundHolder | string;

export class Tickets {
  readonly #key: Uint8Array;

  /** The key is stretched, because a ticket allows offline guessing of the secrets. */
  constructor(secrets: string, stretch: Stretch | undefined) {
    this.#key = createTokenVerifier(secrets, encoder.encode('Quorlite tickets'), stretch).serverKey;
  }

  issue(holder: TicketHolder, expiresAt: number): string {
    const base64 = toBase64(encoder.encode(JSON.stringify(holder)));
    const signed = `qls_${expiresAt}.${translated(base64, '+/=', '-_~')}`;
    return `${signed}.${this.#sign(signed)}`;
  }

  /**
   * Returns null if the ticket is forged, has expired, or expires too far ahead (issued by a node
   * with a wrong clock).
   */
  read(ticket: string, now: number): TicketHolder | null {
    const [, signed = '', expiresAt, holder = '', signature = ''] = FORM.exec(ticket) ?? [];
    const leftMs = Number(expiresAt) - now;
    if (!(leftMs > 0 && leftMs <= 2 * TICKET_MS && equalsSecret(signature, this.#sign(signed))))
      return null;
    return JSON.parse(new TextDecoder().decode(fromBase64(translated(holder, '-_~', '+/='))));
  }

  #sign(text: string): string {
    return bytesToHex(hmac(sha256, this.#key, encoder.encode(text)));
  }
}

function translated(text: string, from: string, to: string): string {
  return text.replace(/[\W_]/g, (sign) => to[from.indexOf(sign)]!);
}
