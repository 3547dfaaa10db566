/**
 * Encodes change events as JSON for Server-Sent Events, webhooks and the shell. Values are tagged
 * as in the HTTP API.
 */

import type { ChangeEvent } from '../../../client/modules/changes/contract.ts';
import { jsonOf } from '../../../wire/json/values.ts';
import type { SqlValue } from '../../../wire/value.ts';

/** Encodes an event, a part of one, or a list, on one line. */
export function changeJson(part: unknown): string {
  if (Array.isArray(part)) return `[${part.map(changeJson).join()}]`;
  if (typeof part === 'boolean') return String(part);
  if (typeof part !== 'object' || part === null || part instanceof Uint8Array) {
    return jsonOf(part as SqlValue);
  }
  const fields = Object.entries(part);
  return `{${fields.map(([name, value]) => `${JSON.stringify(name)}:${changeJson(value)}`).join()}}`;
}

/** Like `changeJson`, with one piece for each change. */
export function* eventPieces({ changes, more, ...head }: ChangeEvent): Generator<string> {
  yield `${changeJson(head).slice(0, -1)},"changes":[`;
  for (const [at, change] of changes.entries()) yield (at > 0 ? ',' : '') + changeJson(change);
  yield more ? '],"more":true}' : ']}';
}
