/** Fails a dry run or a rehearsal that would leave devices without a valid sharing definition. */
import type { CallOptions, Client } from '../../client/contract.ts';
import { inspectSharing } from '../../client/sharing/share.ts';
import { badRequest } from '../../util/error.ts';

export async function requireValidSharing(migrated: Client, options: CallOptions): Promise<void> {
  const sharing = await inspectSharing(migrated, options);
  if (sharing === null || sharing.problems.length === 0) return;
  const { definition, problems } = sharing;
  const summary = `version ${definition.version} of the sharing definition does not fit the migrated schema, so devices cannot sync until a migration or a new version fixes this:`;
  throw badRequest([summary, ...problems].join('\n- '));
}
