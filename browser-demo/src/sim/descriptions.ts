/** Describes peer messages and log entries for display. */
import { isFlowMessage } from '../../../src/flow/messages.ts';
import { readFrame } from '../../../src/node/peers/frames.ts';
import { FrameKind, frameKind, framePayload } from '../../../src/transport/frames.ts';
import { ByteReader } from '../../../src/wire/bytes.ts';
import { readBatchHeader, readCommand } from '../../../src/wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../../../src/wire/entry.ts';
import { decodeLevelChange } from '../../../src/wire/feature-level.ts';
import { type Message, MessageType } from '../../../src/wire/message.ts';
import { FLAG_REPEATS_SQL } from '../../../src/wire/operation.ts';
import { readOperation } from '../../../src/wire/operation-reader.ts';
import { oneLine } from '../../../ui/kit/describe-operation.ts';
import { describeDecodedOperation } from '../describe-operation.ts';
import type { MessageKind } from './protocol.ts';

/** `message` is set for Raft messages. */
export interface MessageDescription {
  readonly kind: MessageKind;
  readonly text: string;
  readonly term: number;
  readonly message: Message | null;
}

const MAX_LENGTH = 140;

/** Returns null for frames that only maintain the connection. */
export function describeFrame(bytes: Uint8Array): MessageDescription | null {
  if (isFlowMessage(bytes)) return null;
  const kind = frameKind(bytes);
  if (kind > FrameKind.snapshot) return describeLinkFrame(kind);
  const frame = readFrame(framePayload(bytes));
  switch (frame.kind) {
    case 'raft':
      return describeRaftMessage(frame.message);
    case 'writes':
      return other('client', `${count(frame.writes.length, 'write')} forwarded to the leader`);
    case 'outcomes':
      return other('client', `${count(frame.outcomes.length, 'response')} to forwarded writes`);
    case 'call':
      return other('client', `call to the leader: ${frame.call.op}`);
    case 'trial':
      return other('client', 'trial of a long write');
    case 'request':
      return other('client', `request: ${frame.request.op}`);
    case 'reply':
      return other('client', frame.error ? `error: ${frame.error.message}` : 'ok');
    case 'snapshotBegin':
      return other('snapshot', 'snapshot start');
    case 'snapshotChunk':
      return other('snapshot', `snapshot, ${frame.bytes.length.toLocaleString('en')} bytes`);
    case 'snapshotAck':
      return other('snapshot', frame.next ? 'snapshot chunk acknowledged' : 'snapshot complete');
  }
}

function other(kind: MessageKind, text: string): MessageDescription {
  return { kind, text, term: 0, message: null };
}

function describeLinkFrame(kind: number): MessageDescription | null {
  if (kind < FrameKind.start) return null;
  return other('link', kind === FrameKind.ready ? 'connected' : 'authentication handshake');
}

function describeRaftMessage(message: Message): MessageDescription {
  const { kind, text } = kindAndText(message);
  return { kind, text, term: message.term, message };
}

function kindAndText(message: Message): { readonly kind: MessageKind; readonly text: string } {
  const { term, index, reject, entries } = message;
  switch (message.type) {
    case MessageType.preVote:
      return { kind: 'vote', text: `pre-vote request for term ${term}` };
    case MessageType.preVoteReply:
      return { kind: 'vote', text: reject ? 'pre-vote denied' : 'pre-vote granted' };
    case MessageType.vote:
      return { kind: 'vote', text: `vote request for term ${term}; last log index ${index}` };
    case MessageType.voteReply:
      return {
        kind: 'vote',
        text: reject ? `vote denied in term ${term}` : `vote granted in term ${term}`,
      };
    case MessageType.append:
      return { kind: 'append', text: describeAppend(message) };
    case MessageType.appendReply:
      return {
        kind: 'reply',
        text: reject ? `log mismatch at index ${index}` : `log matches up to index ${index}`,
      };
    case MessageType.heartbeat:
      return {
        kind: 'heartbeat',
        text: `heartbeat in term ${term}; committed up to ${message.commit}`,
      };
    case MessageType.heartbeatReply:
      return { kind: 'heartbeat', text: 'heartbeat response' };
    case MessageType.snapshot:
      return { kind: 'snapshot', text: `snapshot needed; available at index ${index}` };
    case MessageType.timeoutNow:
      return { kind: 'vote', text: 'leadership transfer: start an election now' };
    case MessageType.readIndex:
      return { kind: 'client', text: 'read index request' };
    case MessageType.readIndexReply:
      return { kind: 'client', text: `read index is ${index}` };
    case MessageType.removed:
      return { kind: 'client', text: `removed from the cluster at index ${index}` };
    default:
      return { kind: 'append', text: `${count(entries.length, 'entry')}` };
  }
}

function describeAppend({ entries, index, commit }: Message): string {
  if (entries.length === 0) return `log probe at index ${index}; committed up to ${commit}`;
  const first = entries[0]!.index;
  const last = entries[entries.length - 1]!.index;
  const which = first === last ? `entry ${first}` : `entries ${first} to ${last}`;
  return `${which}: ${truncateLine(entryText(entries[0]!))}`;
}

/** Guesses from an entry's description whether it changes the schema. */
export function isDefinition(text: string): boolean {
  return /\b(?:create|alter|drop)\b|^migrations/i.test(text);
}

export function entryText(entry: Entry): string {
  switch (entry.kind) {
    case EntryKind.empty:
      return `term ${entry.term} begins`;
    case EntryKind.membership:
      return 'membership change';
    case EntryKind.level:
      return `feature level ${decodeLevelChange(entryPayload(entry)).level}`;
    case EntryKind.engine:
      return 'engine switch';
    case EntryKind.commands:
      return commandsText(entry);
  }
}

function commandsText(entry: Entry): string {
  const input = new ByteReader(entryPayload(entry));
  const { count: commands } = readBatchHeader(input);
  const descriptions: string[] = [];
  for (let i = 0; i < commands && descriptions.length < 3; i++) {
    descriptions.push(describeCommand(readCommand(input).body));
  }
  const more = commands > descriptions.length ? ` and ${commands - descriptions.length} more` : '';
  return descriptions.join('; ') + more;
}

function describeCommand(body: Uint8Array): string {
  // The command reuses the SQL of the previous command.
  if (body[0] === 1 && (body[1]! & FLAG_REPEATS_SQL) !== 0) return 'the same statement';
  return describeDecodedOperation(readOperation(new ByteReader(body)));
}

/** Truncates to a single line of `MAX_LENGTH` characters. */
export function truncateLine(text: string): string {
  const line = oneLine(text);
  return line.length > MAX_LENGTH ? `${line.slice(0, MAX_LENGTH - 1)}…` : line;
}

function count(number: number, word: string): string {
  if (number === 1) return `1 ${word}`;
  return word.endsWith('y') ? `${number} ${word.slice(0, -1)}ies` : `${number} ${word}s`;
}
