/** The wire format of Raft messages. */
import { type ByteReader, type ByteWriter, malformed } from './bytes.ts';
import { type Entry, readEntry } from './entry.ts';
import { type Message, MessageType } from './message.ts';

const FLAG_REJECT = 1;
const FLAG_FORCE = 2;
const FLAG_RECOVERING = 4;
const FLAG_LEASE = 8;

/** Encodes a message. With `withEntries: false`, the caller must append the entries' bytes. */
export function writeMessage(
  out: ByteWriter,
  message: Message,
  { withEntries = true }: { readonly withEntries?: boolean } = {},
): void {
  out.u8(message.type);
  out.u8(
    (message.reject ? FLAG_REJECT : 0) |
      (message.force ? FLAG_FORCE : 0) |
      (message.recovering ? FLAG_RECOVERING : 0) |
      (message.leaseMs > 0 ? FLAG_LEASE : 0),
  );
  out.uint(message.from);
  out.uint(message.to);
  out.uint(message.term);
  out.uint(message.index);
  out.uint(message.logTerm);
  out.uint(message.commit);
  out.uint(message.hintIndex);
  out.uint(message.hintTerm);
  out.uint(message.read);
  out.uint(message.session);
  if (message.leaseMs > 0) out.uint(message.leaseMs);
  out.uint(message.entries.length);
  if (withEntries) for (const entry of message.entries) out.raw(entry.bytes);
}

/** Decodes a message. Its entries are views of the input, with verified checksums. */
export function readMessage(input: ByteReader): Message {
  const type = input.u8();
  if (type < MessageType.preVote || type > MessageType.removed) {
    throw malformed(`message type ${type}`);
  }
  const flags = input.u8();
  const from = input.uint();
  const to = input.uint();
  const term = input.uint();
  const index = input.uint();
  const logTerm = input.uint();
  const commit = input.uint();
  const hintIndex = input.uint();
  const hintTerm = input.uint();
  const read = input.uint();
  const session = input.uint();
  const leaseMs = flags & FLAG_LEASE ? input.uint() : 0;
  const count = input.uint();
  const entries: Entry[] = [];
  for (let i = 0; i < count; i++) {
    const entry = readEntry(input.bytes.subarray(0, input.end), input.at);
    input.raw(entry.bytes.length);
    entries.push(entry);
  }
  return {
    type: type as MessageType,
    from,
    to,
    term,
    index,
    logTerm,
    commit,
    reject: (flags & FLAG_REJECT) !== 0,
    force: (flags & FLAG_FORCE) !== 0,
    hintIndex,
    hintTerm,
    recovering: (flags & FLAG_RECOVERING) !== 0,
    read,
    session,
    leaseMs,
    entries,
  };
}
