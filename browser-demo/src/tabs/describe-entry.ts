/** Describes log entries for display. */
import type { LogCommand, LogEntry } from '../../../src/node/contract.ts';
import { oneLine } from '../../../ui/kit/describe-operation.ts';
import { describeDecodedOperation } from '../describe-operation.ts';
import type { EntryView } from './protocol.ts';

const MAX_LENGTH = 160;

export function entryView(entry: LogEntry): EntryView {
  const { index, term } = entry;
  const text = entryText(entry);
  return {
    index,
    term,
    text: cut(text),
    sql: entry.commands[0]?.operation !== undefined && isSql(entry),
  };
}

function isSql({ commands }: LogEntry): boolean {
  return ['execute', 'txn', 'batch'].includes(commands[0]?.operation?.op ?? '');
}

function entryText({ kind, term, membership, commands, commandCount }: LogEntry): string {
  if (kind === 'empty') return `term ${term} begins`;
  if (membership?.type === 'found') {
    return `cluster bootstrapped with nodes ${membership.members.map(({ node }) => node).join(', ')}`;
  }
  if (membership?.type === 'leave') return 'membership change complete';
  if (membership?.type === 'change') {
    const parts = membership.changes.map((change) =>
      change.type === 'remove'
        ? 'a lost replica is removed'
        : `node ${change.member.node} becomes a ${change.type}`,
    );
    return `membership change: ${parts.join(', ')}`;
  }
  const first = commands[0];
  if (first === undefined) return 'no commands';
  const more = commandCount > 1 ? `  and ${commandCount - 1} more` : '';
  return commandText(first) + more;
}

function commandText({ operation }: LogCommand): string {
  if (operation === null) return 'undecodable command';
  if (operation.op === 'execute') return withValues(operation.sql, operation.params);
  return describeDecodedOperation(operation);
}

/** Inlines positional parameters, and omits the column list to make space for the values. */
function withValues(sql: string, params: unknown): string {
  if (!Array.isArray(params) || params.length === 0) return sql;
  let next = 0;
  return sql
    .replace(/\s*\([\w\s,]*\)\s*(?=VALUES\b)/i, ' ')
    .replace(/\?/g, (mark) => (next < params.length ? literal(params[next++]) : mark));
}

function literal(value: unknown): string {
  if (value instanceof Uint8Array) return `x'…' (${value.length} bytes)`;
  return typeof value === 'string' ? `'${value.replaceAll("'", "''")}'` : String(value ?? 'NULL');
}

function cut(text: string): string {
  const line = oneLine(text);
  return line.length > MAX_LENGTH ? `${line.slice(0, MAX_LENGTH - 1)}…` : line;
}
