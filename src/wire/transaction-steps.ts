/**
 * The steps of an interactive transaction as bytes: begin, statement, commit, rollback. They travel as writes do, through any node,
 * observer or proxy, but the leader answers them itself. Only a commit goes on into the log, as the transaction's transcript.
 */
import { ByteReader, ByteWriter, malformed, SQL_TEXT } from './bytes.ts';
import { QuorliteError } from './error.ts';
import { COMMIT_CODE, STEP_CODE } from './operation.ts';
import type { CommandOutcome, StatementFailure, StatementResult } from './result.ts';
import { type Params, writeParams } from './value.ts';

/** When a transaction takes the write lock: at its first write, at once, never. */
export const MODES = ['deferred', 'immediate', 'readonly'] as const;
/** One of `MODES`. */
export type TransactionMode = (typeof MODES)[number];

/** A mode stands for the step that begins in it. Append only. */
const ACTIONS = [
  'deferred',
  'immediate',
  'readonly',
  'statement',
  'script',
  'commit',
  'rollback',
] as const;

/** Characters of an id, with those of its owners. */
const ID_MAX = 2048;

const SCRATCH_BYTES = 4096;
/** Where short statements are encoded. */
let scratch: ByteWriter | null = null;

/** Of a begin: all its statements together keep to `hardSteps`, also where threads could do more. */
export const FLAG_BRIEF = 2;

/** One step. */
export interface Step {
  readonly action: (typeof ACTIONS)[number];
  /** Chosen by the client, so that a begin that is sent twice begins once. */
  readonly id: string;
  /** Chosen by the leader, so that no step reaches what a late copy of the begin has opened elsewhere; 0 in the begin. */
  readonly ticket: number;
  /** Tells a statement from all others of its transaction: a copy is not run again. */
  readonly number: number;
  /** `FLAG_SLOW` and `FLAG_BRIEF` of a begin, `FLAG_DISTINCT` of a statement. */
  readonly flags: number;
  /** From `encodeStatement`. */
  readonly statement?: Uint8Array | undefined;
}

/** What a transaction is after a step. */
export const State = { ended: 0, reading: 1, writing: 2 } as const;

/** SQL with its parameters, as it stands in a `txn`. Throws `BAD_REQUEST`. */
export function encodeStatement(sql: string, params: Params | undefined): Uint8Array {
  const out = scratch ?? new ByteWriter(SCRATCH_BYTES);
  scratch = null;
  out.length = 0;
  out.text(sql, SQL_TEXT);
  out.u8(0);
  writeParams(out, params);
  if (out.bytes.length > SCRATCH_BYTES) return out.view();
  scratch = out;
  return out.take();
}

/** Appends a step. `code` is `COMMIT_CODE` for a commit that may go into the log, else `STEP_CODE`. */
export function writeStep(out: ByteWriter, code: number, step: Step): void {
  out.u8(code);
  out.u8(ACTIONS.indexOf(step.action));
  out.text(step.id);
  out.uint(step.ticket);
  out.uint(step.number);
  out.u8(step.flags);
  if (step.statement) out.raw(step.statement);
}

/** The opposite of `writeStep`; the statement is a view, and not looked at. Throws `BAD_REQUEST`. */
export function decodeStep(bytes: Uint8Array): Step {
  const input = new ByteReader(bytes, 1);
  const action = ACTIONS[input.u8()];
  if (action === undefined || (bytes[0] !== STEP_CODE && action !== 'commit'))
    throw malformed('step of a transaction');
  const id = input.text();
  if (id.length > ID_MAX) throw malformed('id of a transaction');
  const ticket = input.uint();
  const number = input.uint();
  const flags = input.u8();
  const hasSql = action === 'statement' || action === 'script';
  const statement = hasSql ? input.raw(input.remaining) : undefined;
  input.finish();
  return { action, id, ticket, number, flags, statement };
}

/**
 * The step as that of `owner`: nobody else's steps name the same transaction. Whoever may not write gets one that cannot. Throws
 * `BAD_REQUEST`.
 */
export function ownedStep(
  bytes: Uint8Array,
  owner: string,
  mayWrite: boolean,
  isBrief: boolean,
): Uint8Array {
  const step = decodeStep(bytes);
  const isBegin = step.action === 'deferred' || step.action === 'immediate';
  const out = new ByteWriter(bytes.length + 3 * owner.length + 256);
  writeStep(out, mayWrite && bytes[0] === COMMIT_CODE ? COMMIT_CODE : STEP_CODE, {
    ...step,
    flags: step.flags | (isBrief ? FLAG_BRIEF : 0),
    action: isBegin && !mayWrite ? 'readonly' : step.action,
    id: `${owner.length} ${owner}${step.id}`,
  });
  return out.view();
}

/** What the leader says to a step other than a commit. */
export interface StepAnswer {
  /** One of `State`. */
  readonly state: number;
  readonly ticket: number;
  /** What its statements did, or why the step failed. */
  readonly results: readonly StatementResult[] | QuorliteError;
}

/** An answer as the outcome of a write, which succeeds: nothing on its way sends the step again or doubts what it says. */
export function stepOutcome({ state, ticket, results }: StepAnswer): CommandOutcome {
  const head = { rowsAffected: state, lastInsertRowid: ticket };
  const rest = 'code' in results ? [{ error: results }] : results;
  return { ok: true, index: 0, result: { type: 'statements', results: [head, ...rest] } };
}

/** The opposite of `stepOutcome`, from the results in it. */
export function stepAnswer(parts: readonly (StatementResult | StatementFailure)[]): StepAnswer {
  const [head, ...results] = parts as StatementResult[];
  const error = (parts[1] as StatementFailure | undefined)?.error;
  return {
    state: head!.rowsAffected,
    ticket: Number(head!.lastInsertRowid),
    results: error ?? results,
  };
}

/** The error of a step whose transaction was rolled back. */
export function transactionEnded(
  why: string,
  hint: string = 'retry the whole transaction',
): QuorliteError {
  return new QuorliteError('TRANSACTION_ENDED', `the transaction has ended: ${why}`, { hint });
}
