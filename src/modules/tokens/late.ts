/** How a token is made, and which operations the calls of `db.tokens` stand for. */
import type { CallOptions } from '../../client/contract.ts';
import { hexOf } from '../../wire/hex.ts';
import type { ModuleCall } from '../../wire/module-operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import { tokenId } from '../../wire/token-form.ts';
import { keysOfRandomToken } from '../../wire/token-proof.ts';
import type { TokenEntry, Tokens } from './client.ts';
import { CREATE, LIST, REVOKE } from './operations.ts';

/** Six of id, sixteen of secret. */
const RANDOM_BYTES = 22;

type Write = (call: ModuleCall, options?: CallOptions) => Promise<Pick<StatementResult, 'rows'>>;

/** See `Tokens`. `fill` gives the bytes of new ones. */
export function tokenCalls(
  write: Write,
  fill: (bytes: Uint8Array<ArrayBuffer>) => unknown = (bytes) => crypto.getRandomValues(bytes),
): Tokens {
  async function ask<T>(call: ModuleCall, options: CallOptions | undefined): Promise<T> {
    const { rows } = await write(call, options);
    return JSON.parse(rows![0]![0] as string);
  }
  return {
    async create(name, what, options) {
      const { ttlMs = null, ...grant } = { ...what };
      const random = new Uint8Array(RANDOM_BYTES);
      fill(random);
      const token = `qlt_${hexOf(random)}`;
      const { storedKey, serverKey } = keysOfRandomToken(token);
      const verifier = Uint8Array.of(...storedKey, ...serverKey);
      const params = [name, tokenId(token)!, verifier, JSON.stringify(grant), ttlMs];
      return { ...(await ask<TokenEntry>({ operation: CREATE, params }, options)), token };
    },
    revoke: (name, options) => ask({ operation: REVOKE, params: [name] }, options),
    list: ({ prefix = null, after = null, limit = null, ...options } = {}) =>
      ask({ operation: LIST, params: [prefix, after, limit] }, options),
  };
}
