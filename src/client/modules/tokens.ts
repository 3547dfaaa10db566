/** The client of `db.tokens`. */

import { bytesToHex } from '@noble/hashes/utils.js';
import type { Grant } from '../../wire/access/grant.ts';
import { tokenId } from '../../wire/access/token-format.ts';
import { keysOfRandomToken } from '../../wire/access/token-proof.ts';
import type { ListOptions, ModuleCall } from '../../wire/module-operation.ts';
import { CREATE, LIST, REVOKE } from '../../wire/modules/tokens.ts';
import type { StatementResult } from '../../wire/result.ts';
import { CALL_OPTIONS, checkOptions, LIST_OPTIONS } from '../call-options.ts';
import type { CallOptions } from '../statements.ts';
import { fillRandom } from '../web-apis.ts';

/** The rights, scope, limits and TTL of a new token. */
export interface TokenOptions extends Grant {
  /** The TTL in milliseconds. Default: the token is valid until it is revoked. */
  readonly ttlMs?: number | undefined;
}

/** A token without its secret, as listed by `Tokens.list`. */
export interface TokenEntry extends Grant {
  /** The unique name given at creation. */
  readonly name: string;
  /** The 12 characters that follow `qlt_` in the token. They identify the token and are not secret. */
  readonly id: string;
  /** The creation time in Unix milliseconds. */
  readonly createdAt: number;
  /** The expiry time in Unix milliseconds, or null if the token does not expire. */
  readonly expiresAt: number | null;
}

/** Token management, available as `db.tokens`. All methods require the `admin` right. */
export interface Tokens {
  /**
   * Creates a token. The client generates the secret and the cluster stores only a verifier, so the returned `token`
   * cannot be retrieved again. Throws `CONFLICT` if the name is in use, and `NOT_FOUND` for an unknown name in `databases`.
   *
   * @example
   * const { token } = await db.tokens.create('reports', { rights: ['read'], tables: ['orders'] });
   */
  create(
    name: string,
    what: TokenOptions,
    options?: CallOptions,
  ): Promise<TokenEntry & { readonly token: string }>;
  /** Lists active tokens, ordered by name. */
  list(options?: ListOptions & CallOptions): Promise<TokenEntry[]>;
  /** Revokes a token and closes its connections and streams. Returns false if no token has this name. */
  revoke(name: string, options?: CallOptions): Promise<boolean>;
}

/** 6 bytes of id and 16 bytes of secret. */
const RANDOM_BYTES = 22;

type Write = (call: ModuleCall, options?: CallOptions) => Promise<Pick<StatementResult, 'rows'>>;

/** `fill` generates the random bytes of new tokens. */
export function createTokens(
  write: Write,
  fill: (bytes: Uint8Array<ArrayBuffer>) => unknown = fillRandom,
): Tokens {
  async function send<T>(call: ModuleCall, options: CallOptions | undefined): Promise<T> {
    const { rows } = await write(call, options);
    return JSON.parse(rows![0]![0] as string);
  }
  return {
    async create(name, what, options) {
      checkOptions('tokens.create', options, CALL_OPTIONS);
      const { ttlMs = null, ...grant } = { ...what };
      const random = new Uint8Array(RANDOM_BYTES);
      fill(random);
      const token = `qlt_${bytesToHex(random)}`;
      const { storedKey, serverKey } = keysOfRandomToken(token);
      const verifier = Uint8Array.of(...storedKey, ...serverKey);
      const params = [name, tokenId(token)!, verifier, JSON.stringify(grant), ttlMs];
      const entry = await send<TokenEntry>({ operation: CREATE, params }, options);
      return { ...entry, token };
    },
    async revoke(name, options) {
      checkOptions('tokens.revoke', options, CALL_OPTIONS);
      return send({ operation: REVOKE, params: [name] }, options);
    },
    async list(options) {
      checkOptions('tokens.list', options, [...LIST_OPTIONS, ...CALL_OPTIONS]);
      const { prefix = null, after = null, limit = null } = options ?? {};
      return send({ operation: LIST, params: [prefix, after, limit] }, options);
    },
  };
}
