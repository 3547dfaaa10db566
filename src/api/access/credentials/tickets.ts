/**
 * One-minute tokens for `EventSource`, which can send no header. A ticket names its holder and is signed with the node's secrets, so every
 * node can check it, nothing is written for it, and no database has its key.
 */
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { decodeBase64, encodeBase64 } from '../../../wire/base64.ts';
import { hexOf } from '../../../wire/hex.ts';
import { createTokenVerifier, type Stretch } from '../../../wire/token-proof.ts';
import type { Holder } from '../contract.ts';
import { isSecret } from './texts.ts';

/** How long a ticket opens streams, milliseconds. */
export const TICKET_MS = 60_000;

const FORM = /^(qls_(\d{1,16})\.([\w~-]{1,16000}))\.([\da-f]{64})$/;
const encoder = new TextEncoder();

/** Of a JWT all that it said; of others their id. */
export type TicketHolder = Holder | string;

/** See the file's comment. */
export class Tickets {
  readonly #key: Uint8Array;

  /** The secrets are stretched: whoever has a ticket can try guesses against it. */
  constructor(secrets: string, stretch: Stretch | undefined) {
    this.#key = createTokenVerifier(secrets, encoder.encode('Quorlite tickets'), stretch).serverKey;
  }

  issue(holder: TicketHolder, expiresAt: number): string {
    const base64 = encodeBase64(encoder.encode(JSON.stringify(holder)));
    const signed = `qls_${expiresAt}.${translated(base64, '+/=', '-_~')}`;
    return `${signed}.${this.#sign(signed)}`;
  }

  /** Null for one that is false or old, or that a node with a wrong clock made to last. */
  read(ticket: string, now: number): TicketHolder | null {
    const [, signed = '', expiresAt, holder = '', signature = ''] = FORM.exec(ticket) ?? [];
    const leftMs = Number(expiresAt) - now;
    if (!(leftMs > 0 && leftMs <= 2 * TICKET_MS && isSecret(signature, this.#sign(signed))))
      return null;
    return JSON.parse(new TextDecoder().decode(decodeBase64(translated(holder, '-_~', '+/='))!));
  }

  #sign(text: string): string {
    return hexOf(hmac(sha256, this.#key, encoder.encode(text)));
  }
}

function translated(text: string, from: string, to: string): string {
  return text.replace(/[\W_]/g, (sign) => to[from.indexOf(sign)]!);
}
