/** A database's definition, checked against its schema, in the form that pulls need. */

import { checkSharing } from '../../sharing/definition/check.ts';
import { jsonIn } from '../../state-machine/modules/arguments.ts';
import { HAS_SHARING, READ_SHARING } from '../../wire/sharing/action-tables.ts';
import type { SharingDefinition, SharingMembers } from '../../wire/sharing/definition.ts';
import type { DeviceSchema } from '../../wire/sharing/pull.ts';
import { deviceSchemaOf } from './device-schema.ts';
import { hashBytes, type RowSnapshot } from './snapshot.ts';

export interface PullRules {
  readonly json: string;
  readonly members: SharingMembers & { readonly group: string };
  readonly schema: DeviceSchema;
  /** It covers only `schema`, so it reveals nothing else. */
  readonly hash: string;
}

export function readPullRules(snapshot: RowSnapshot): PullRules | 'missing' | 'invalid' {
  const hasTable = snapshot.all(HAS_SHARING).length > 0;
  const json = hasTable && snapshot.all<[number, string]>(READ_SHARING)[0]?.[1];
  if (!json) return 'missing';
  const definition = jsonIn(json) as SharingDefinition;
  const { problems, online } = checkSharing(definition, (sql) => snapshot.all(sql));
  if (problems.length > 0) return 'invalid';
  const { members, tables } = definition;
  const schema = deviceSchemaOf(snapshot, definition, online);
  const hash = hashBytes(new TextEncoder().encode(JSON.stringify(schema))).toString(16);
  return { json, members: { ...members, group: tables[members.table]!.group! }, schema, hash };
}
