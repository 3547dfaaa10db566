/** Compares a definition with the stored one. Devices may still hold calls that were queued under that. */

import { badRequest } from '../../../../util/error.ts';
import {
  argumentOf,
  DEFAULT_ARGUMENT_BYTES,
  type SharingAction,
  type SharingDefinition,
} from '../wire/definition.ts';

/** JSON with sorted keys, so that equal definitions have equal text. */
export function canonicalJson(definition: unknown): string {
  try {
    return JSON.stringify(JSON.parse(JSON.stringify(definition)), (_, value) => {
      if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
      return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
    });
  } catch {
    throw badRequest('a sharing definition must be plain JSON data');
  }
}

/** Whether `newer` keeps each rule of `older`, and sends devices nothing more. It may add actions, and tables that are not sent. */
export function onlyExtends(newer: SharingDefinition, older: SharingDefinition): boolean {
  const isSame = (one: unknown, other: unknown): boolean =>
    canonicalJson([one]) === canonicalJson([other]);
  const keepsTables = Object.entries(older.tables).every(([name, table]) => {
    const kept = newer.tables[name];
    const keepsColumns = table.columns.every((column) => kept?.columns.includes(column));
    const keepsCascades =
      Boolean(older.cascades?.includes(name)) === Boolean(newer.cascades?.includes(name));
    return keepsColumns && keepsCascades && isSame(table, { ...kept, columns: table.columns });
  });
  const keepsActions = Object.entries(older.actions).every(([name, action]) =>
    isSame(action, newer.actions[name]),
  );
  const sendsMore = Object.entries(newer.tables).some(([name, { columns }]) =>
    columns.some((column) => !older.tables[name]?.columns?.includes(column)),
  );
  return keepsTables && !sendsMore && keepsActions && isSame(older.members, newer.members);
}

/** The changes by which `next` would reject calls that `previous` accepts. */
export function breakingChanges(previous: SharingDefinition, next: SharingDefinition): string[] {
  return Object.entries(previous.actions).flatMap(([name, action]) => {
    const change = Object.hasOwn(next.actions, name)
      ? breakingChange(action, next.actions[name]!)
      : 'it was removed';
    if (change === null || next.retired?.includes(name)) return [];
    return `action ${name}: ${change}, so queued calls would be rejected: undo that, or add retired: ['${name}']`;
  });
}

function breakingChange(previous: SharingAction, next: SharingAction): string | null {
  if ((previous.allow === 'self') !== (next.allow === 'self'))
    return "allow changed to or from 'self'";
  for (const name of Object.keys({ ...previous.args, ...next.args })) {
    const [was, is] = [previous, next].map(({ args = {} }) =>
      Object.hasOwn(args, name) ? argumentOf(args[name]!) : null,
    );
    if (!is) return `the argument ${name} was removed`;
    if (!is.optional && (!was || was.optional)) return `the argument ${name} is now required`;
    if (!was) continue;
    const isWider = was.type === 'integer' && is.type === 'real';
    if (was.type !== is.type && !isWider) return `the argument ${name} has another type`;
    if ((is.maxBytes ?? DEFAULT_ARGUMENT_BYTES) < (was.maxBytes ?? DEFAULT_ARGUMENT_BYTES))
      return `the argument ${name} has a lower maxBytes`;
  }
  return null;
}
