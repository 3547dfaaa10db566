/** Binds the writes from a device's outbox to the user, cluster and database that they were made for. */

import { QuorliteError } from '../../util/error.ts';
import { userId } from '../../wire/access/user-id.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { originOf } from '../../wire/position.ts';
import { UPLOAD_HEAD } from '../../wire/upload.ts';
import type { Caller } from '../access/contract.ts';
import type { RequestContext } from './contract.ts';

/** A hash of a token's name or a JWT's subject, which stays the same when it is renewed; '' for the API secret. */
export function userOf(caller: Pick<Caller, 'holder'> | undefined): string {
  const { kind, name } = caller?.holder ?? {};
  if (kind !== 'token' && kind !== 'jwt') return '';
  return userId(kind, name!);
}

/** Throws `FORBIDDEN`, `CLUSTER_MISMATCH` or `BAD_REQUEST`. */
export function checkUpload(
  operation: Uint8Array,
  {
    caller,
    service,
  }: Pick<RequestContext, 'service'> & { readonly caller?: Pick<Caller, 'holder'> },
  database: DatabaseId = MAIN_ID,
): void {
  const { cluster, user } = UPLOAD_HEAD.read(new ByteReader(operation, 1));
  if (user !== userOf(caller))
    throw new QuorliteError('FORBIDDEN', 'these offline writes belong to another user');
  if (cluster !== originOf((service.summary?.() ?? service.status()).clusterId, database))
    throw new QuorliteError(
      'CLUSTER_MISMATCH',
      'these offline writes belong to another cluster or database',
    );
}
