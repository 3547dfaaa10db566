/** How a write is encoded that goes alone, outside a batch. */
import { ByteWriter } from '../../wire/bytes.ts';
import { BatchBuilder, type CommandHeader } from '../../wire/command.ts';
import type { WriteRequest } from '../contract.ts';

/** Encodes one command that stands alone. */
export function encodeCommand(header: CommandHeader, body: Uint8Array, scope?: string): Uint8Array {
  const builder = new BatchBuilder(body.length + 512);
  builder.begin(header.session, header.sequence, header.acknowledged, header.key, scope);
  builder.writer.raw(body);
  return builder.copy({ start: builder.end(), end: builder.bytes, textAt: 0 });
}

/** The code of its operation; 0 where that is not known before it is encoded. */
export function codeOf({ operation, code }: WriteRequest): number {
  return code ?? (typeof operation === 'function' ? 0 : operation[0]!);
}

/** Bytes of an operation, encoded now. */
export function operationBytes(operation: WriteRequest['operation']): Uint8Array {
  if (typeof operation !== 'function') return operation;
  const out = new ByteWriter();
  operation(out);
  return out.take();
}
