/** Events of the change feed as JSON, for Server-Sent Events, webhooks and the shell: values are tagged as in the rest of the API. */
import { jsonOf } from '../../api/json/values.ts';
import type { SqlValue } from '../../wire/value.ts';

/** An event, or any part or list of events, in one line. */
export function changeJson(part: unknown): string {
  if (Array.isArray(part)) return `[${part.map(changeJson).join()}]`;
  if (typeof part === 'boolean') return String(part);
  if (typeof part !== 'object' || part === null || part instanceof Uint8Array) {
    return jsonOf(part as SqlValue);
  }
  const fields = Object.entries(part);
  return `{${fields.map(([name, value]) => `${JSON.stringify(name)}:${changeJson(value)}`).join()}}`;
}
