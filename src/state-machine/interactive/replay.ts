/**
 * Commits an interactive transaction on every replica: replays its transcript, and rolls back if
 * any result differs.
 */
import { ByteReader } from '../../wire/bytes.ts';
import { SEED_BYTES } from '../../wire/command.ts';
import { FLAG_CALLS } from '../../wire/operation.ts';
import type { OperationResult, StatementResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import { CommandEntropy } from '../database/entropy.ts';
import type { CommandContext } from '../database/executor.ts';
import { slicedSavepoint } from '../database/savepoint.ts';
import { type IdRanges, IdSource, readIdRanges } from '../sequences/id-ranges.ts';
import type { Sliced } from '../time-slicing.ts';
import { endOfEncoded } from '../validation/well-formed.ts';
import { DropPlan } from './drop-plan.ts';
import { Statements, staleRead } from './statements.ts';
import {
  digestOf,
  FLAG_ANY_ID,
  FLAG_ENTRY_TIME,
  FLAG_IDS,
  rowIdsOf,
  withAnyIds,
} from './transcript.ts';

/** Runs a `txn` that is a transcript. `context.input` is positioned after its flags. */
export function* runTranscript(context: CommandContext, flags: number): Sliced<OperationResult> {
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
  const finalIds: StatementResult[] = [];
  const hasCalls = (flags & FLAG_CALLS) !== 0 && context.level >= Since.commitCalls;
  const calls = hasCalls ? context.answers.filter((answer) => answer !== undefined).length : 0;
  try {
    const run = (): Sliced<void> => replay(context, notes, seed, finalIds, calls);
    yield* slicedSavepoint(context, 'txn', () => context.keys.during(run));
  } finally {
    context.sequences.source = null;
    host.wall = wall;
    host.entropy = entropy;
  }
  return finalIds.length === 0 ? { type: 'done' } : { type: 'statements', results: finalIds };
}

function* replay(
  context: CommandContext,
  notes: ByteReader,
  seed: Uint8Array,
  finalIds: StatementResult[],
  calls: number,
): Sliced<void> {
  const { input, slicer } = context;
  const entryWall = context.host.wall;
  const count = input.uint() - calls;
  const ends: number[] = [];
  const statements = new Statements(context, yield* planOf(context, notes, count, ends));
  for (let position = 0; position < count; position++) {
    // A failing statement does not read all its parameters, so find its end first.
    const end = ends[position] ?? endOfEncoded(input.bytes, input.at, context.end);
    const { flags, wall: ownWall, digest, ids } = readNote(notes, context.level);
    context.sequences.source = ids ? new IdSource({ ids }, null) : null;
    const wall = context.level >= Since.commitTime && flags & FLAG_ENTRY_TIME ? entryWall : ownWall;
    let answer = yield* statements.run({ position, flags, wall });
    if (context.level >= Since.commitTime && flags & FLAG_ANY_ID) {
      for (const id of rowIdsOf(answer)) finalIds.push({ rowsAffected: 0, lastInsertRowid: id });
      answer = withAnyIds(answer);
    }
    if ((yield* digestOf(answer, seed, context)) !== digest) {
      const code = 'code' in answer ? answer.code : '';
      // The view has no statement hooks, so their refusal shows only here. Another attempt would get it too.
      const isRefused = code === 'SQL_NOT_ALLOWED' && context.level >= Since.losslessRebuilds;
      throw isRefused || code === 'TRANSACTION_TOO_LARGE' ? answer : staleRead(position);
    }
    input.at = end;
    if (slicer.due()) yield;
  }
  // The module operations have already run. They are undone if the replay fails.
  for (let left = calls; left > 0; left--)
    input.at = endOfEncoded(input.bytes, input.at, context.end);
  context.finish();
}

interface Note {
  readonly flags: number;
  readonly wall: number;
  readonly digest: number;
  readonly ids: IdRanges | null;
}

function readNote(notes: ByteReader, level: number): Note {
  const [flags, wall, digest] = [notes.u8(), notes.uint(), notes.uint()];
  const ids = level >= Since.sequences && flags & FLAG_IDS ? readIdRanges(notes) : null;
  return { flags, wall, digest, ids };
}

/** Reads ahead through the whole transcript, without moving `notes` or the context's input. Adds the end of each statement to `ends`. */
function* planOf(
  context: CommandContext,
  notes: ByteReader,
  count: number,
  ends: number[],
): Sliced<DropPlan> {
  const plan = new DropPlan();
  if (context.level < Since.safeRebuilds) return plan;
  const { bytes } = context.input;
  const ahead = new ByteReader(notes.bytes, notes.at);
  for (let position = 0, { at } = context.input; position < count; position++) {
    const end = endOfEncoded(bytes, at, context.end);
    const { flags, wall } = readNote(ahead, context.level);
    yield* plan.add(context, { position, flags, wall }, bytes.subarray(at, end));
    ends.push(end);
    at = end;
    if (context.slicer.due()) yield;
  }
  plan.finish();
  return plan;
}
