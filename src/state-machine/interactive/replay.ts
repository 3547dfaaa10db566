/** How every replica commits an interactive transaction: runs its transcript, and undoes all of it if one answer differs. */
import { ByteReader } from '../../wire/bytes.ts';
import { SEED_BYTES } from '../../wire/command.ts';
import type { OperationResult } from '../../wire/result.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import type { CommandContext } from '../database/context.ts';
import { slicedSavepoint } from '../database/savepoint.ts';
import { CommandEntropy } from '../entropy.ts';
import type { Sliced } from '../pace.ts';
import { endOfEncoded } from '../well-formed.ts';
import { Statements, staleRead } from './statements.ts';
import { digestOf } from './transcript.ts';

/** Runs a `txn` that is a transcript; `input` stands behind its flags. */
export function* runTranscript(context: CommandContext): Sliced<OperationResult> {
  const { host, input } = context;
  const notes = new ByteReader(input.blob());
  if (notes.remaining === 0) {
    throw transactionEnded(
      'the leader does not have it any more',
      'run it again from its beginning',
    );
  }
  const seed = notes.raw(SEED_BYTES);
  const { wall, entropy } = host;
  host.entropy = new CommandEntropy();
  host.entropy.seed(seed);
  try {
    const run = (): Sliced<void> => replay(context, notes, seed);
    yield* slicedSavepoint(context, 'txn', () => context.keys.during(run));
  } finally {
    host.wall = wall;
    host.entropy = entropy;
  }
  return { type: 'done' };
}

function* replay(context: CommandContext, notes: ByteReader, seed: Uint8Array): Sliced<void> {
  const { input, pace } = context;
  const statements = new Statements(context);
  const count = input.uint();
  for (let position = 0; position < count; position++) {
    // One that fails has not read all of its parameters.
    const end = endOfEncoded(input.bytes, input.at, context.end);
    const answer = yield* statements.run({ position, flags: notes.u8(), wall: notes.uint() });
    if ((yield* digestOf(answer, seed, context.pace)) !== notes.uint()) {
      const isFull = 'code' in answer && answer.code === 'TRANSACTION_TOO_LARGE';
      throw isFull ? answer : staleRead(position);
    }
    input.at = end;
    if (pace.due()) yield;
  }
  context.finish();
}
