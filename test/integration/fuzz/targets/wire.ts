/**
 * Fuzz targets for the log's encodings: integers, operations, commands, entries, outcomes,
 * memberships and steps.
 */

import assert from 'node:assert/strict';
import { toBase64 } from '@exodus/bytes/base64.js';
import { FEATURES } from '../../../../src/features/apply.ts';
import { runToCompletion } from '../../../../src/state-machine/time-slicing.ts';
import { needsOwnEntry } from '../../../../src/state-machine/validation/own-entry.ts';
import { refuseMalformed } from '../../../../src/state-machine/validation/well-formed.ts';
import { amendError } from '../../../../src/util/error.ts';
import { ByteReader } from '../../../../src/wire/bytes.ts';
import { BatchBuilder, type Command, decodeCommand } from '../../../../src/wire/command.ts';
import { readEntry, verifyEntry } from '../../../../src/wire/entry.ts';
import { decodeLevelChange, encodeLevelChange } from '../../../../src/wire/feature-level.ts';
import {
  encodeImportRequest,
  IMPORT_REQUEST,
  type ImportRequest,
  type ImportStep,
  STEP,
  stepsIn,
} from '../../../../src/wire/import-steps.ts';
import { readJsonValue } from '../../../../src/wire/json/values.ts';
import { readLongOutcome } from '../../../../src/wire/long-result.ts';
import type { MembershipEntry } from '../../../../src/wire/membership.ts';
import {
  decodeMembership,
  decodeMembershipEntry,
  encodeMembership,
  encodeMembershipEntry,
} from '../../../../src/wire/membership-encoding.ts';
import { type Operation, STEP_CODE, writeOperation } from '../../../../src/wire/operation.ts';
import { decodeOperation } from '../../../../src/wire/operation-reader.ts';
import { decodeOutcome, encodeOutcome } from '../../../../src/wire/result.ts';
import {
  readConstraintTrailer,
  writeConstraintTrailer,
} from '../../../../src/wire/stream/constraint-trailer.ts';
import {
  decodeStep,
  encodeStatement,
  ownedStep,
  writeStep,
} from '../../../../src/wire/transaction-steps.ts';
import * as any from '../../../support/generated-values.ts';
import { agreed, roundTrip, written } from '../harness/oracles.ts';
import type { Target } from '../harness/target.ts';
import { SEALED_ENTRY } from '../inputs/checksums.ts';

/** The oracle uses exact arithmetic. */
const integers: Target = {
  name: 'wire/integers',
  trials: 1500,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const input = new ByteReader(trial.input(written((out) => out.uint(any.count(trial.random)))));
    const value = input.uint();
    const groups = input.bytes.subarray(0, input.at);
    assert.equal(
      value,
      Number(groups.reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 127), 0n)),
    );
    assert(Number.isSafeInteger(value));
  },
};

const base64: Target = {
  name: 'wire/base64',
  trials: 1500,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const text = trial.text(toBase64(any.bytes(trial.random)), ['=', '==', 'A', 'AAAA']);
    const bytes = readJsonValue({ $blob: text }, [], false) as Uint8Array;
    const canonical = Buffer.from(bytes).toString('base64');
    return assert([canonical, canonical.replaceAll('=', '')].includes(text));
  },
};

/** Every replica can decode an operation that a node admits to the log. */
const operation = roundTrip<Operation>('wire/operation', {
  make: any.operation,
  encode(value) {
    if (value.op !== 'txn') return written((out) => writeOperation(out, value));
    // Only module operations have the `call` field.
    const statements = value.statements.map(({ call, ...rest }: { sql: string; call?: true }) =>
      call ? { call, ...rest } : rest,
    );
    return written((out) => writeOperation(out, { ...value, statements }));
  },
  decode(bytes) {
    needsOwnEntry(FEATURES, bytes, 0, bytes.length);
    agreed(
      () => void decodeOperation(bytes),
      () => refuseMalformed(FEATURES, bytes),
    );
    return decodeOperation(bytes) as Operation;
  },
  isSummary: ({ op }) => op === 'upload' || op === 'action',
  trials: 4000,
});

const command = roundTrip<Command>('wire/command', {
  make: (random) => ({
    session: any.count(random),
    sequence: any.count(random),
    acknowledged: any.count(random),
    key: random.pick([
      undefined,
      { scope: 'api', key: any.text(random), hash: any.bytes(random, 16) },
    ]),
    scope: random.pick([undefined, any.text(random)]),
    ...random.pick([
      undefined,
      { database: any.count(random) || 1 },
      { database: 1, maxSteps: any.count(random) },
      {
        database: 2,
        resolution: { steps: any.count(random), wall: 1, seed: any.bytes(random, 32) },
      },
    ]),
    body: any.bytes(random, random.between(1, 9)),
  }),
  encode({ session, sequence, acknowledged, key, scope, body, ...extras }) {
    const builder = new BatchBuilder(0);
    builder.begin(session, sequence, acknowledged, key, scope, extras);
    builder.writer.raw(body);
    return builder.copy({ start: builder.end(), end: builder.bytes, textAt: 0 });
  },
  decode: decodeCommand,
});

const entry: Target = {
  name: 'wire/entry',
  trials: 1500,
  refusals: ['CORRUPT', 'NOT_SUPPORTED'],
  open: () => (trial) => {
    const made = any.entry(trial.random);
    const isSealed = trial.random.chance(0.5);
    const read = readEntry(trial.input(made.bytes, isSealed ? SEALED_ENTRY : undefined));
    if (isSealed) assert(verifyEntry(read));
    else assert.deepEqual(read, made);
  },
};

/** Decodes both in one call and incrementally. */
const outcome = roundTrip('wire/outcome', {
  make: any.outcome,
  encode: encodeOutcome,
  decode: (bytes) =>
    agreed(
      () => decodeOutcome(bytes),
      () => runToCompletion(readLongOutcome(new ByteReader(bytes))),
    ),
  trials: 3000,
});

const constraintNotes: Target = {
  name: 'wire/constraint-notes',
  trials: 500,
  refusals: ['BAD_REQUEST'],
  open: () => (trial) => {
    const bare = { ok: false, index: 1, error: any.error(trial.random) } as const;
    const constraint = { kind: 'unique', table: any.text(trial.random), columns: ['a'] } as const;
    const noted = { ...bare, error: amendError(bare.error, { constraint }) };
    const bytes = trial.input(written((out) => writeConstraintTrailer(out, noted)));
    const read = readConstraintTrailer(new ByteReader(bytes), bytes.length, bare);
    if (trial.isIntact) assert.deepEqual(read, noted);
  },
};

const membership = roundTrip('wire/membership', {
  make: any.membership,
  encode: encodeMembership,
  decode: decodeMembership,
  trials: 800,
});

const membershipEntry = roundTrip<MembershipEntry>('wire/membership-entry', {
  make: (random) =>
    random.pick<MembershipEntry>([
      { type: 'found', members: any.some(random, 3, any.member) },
      {
        type: 'change',
        changes: [
          { type: 'learner', member: any.member(random) },
          { type: 'remove', replica: 7, bars: true },
          { type: 'learner', member: { replica: 8, node: 8, url: '' }, bars: true },
        ],
      },
      { type: 'leave' },
    ]),
  encode: encodeMembershipEntry,
  decode: decodeMembershipEntry,
  trials: 800,
});

const level = roundTrip('wire/level', {
  make: (random) => ({ level: any.count(random), isBootstrap: random.chance(0.5) }),
  encode: encodeLevelChange,
  decode: decodeLevelChange,
  trials: 300,
});

const transactionStep = roundTrip<ReturnType<typeof decodeStep>>('wire/transaction-step', {
  make(random) {
    const action = random.pick(['deferred', 'statement', 'script', 'commit'] as const);
    const statement =
      action[0] === 's' ? encodeStatement(any.text(random), any.params(random)) : undefined;
    return {
      action,
      id: any.text(random),
      ticket: any.count(random),
      number: 3,
      flags: 0,
      statement,
    };
  },
  encode: (step) => written((out) => writeStep(out, STEP_CODE, step)),
  decode(bytes) {
    const { action } = decodeStep(ownedStep(bytes, 'reader', false, false));
    assert(action !== 'deferred' && action !== 'immediate', 'who may not write begins to');
    return decodeStep(bytes);
  },
  trials: 800,
});

const importRequest = roundTrip<ImportRequest>('wire/import-request', {
  make(random) {
    const [id, names] = [any.text(random), any.some(random, 2, any.text)];
    return random.pick<ImportRequest>([
      {
        type: 'begin',
        id,
        name: id,
        checksum: 1,
        schema: [{ type: 'statement', sql: id, line: 1 }],
        emptied: names,
      },
      {
        type: 'load',
        id,
        slice: 1,
        checksum: random.u32(),
        staged: any.bytes(random),
        deferred: any.bytes(random),
      },
      {
        type: 'publish',
        id,
        slices: 2,
        replaced: names,
        withheld: [],
        untouched: names,
        isScript: true,
      },
    ]);
  },
  encode: (request) => encodeImportRequest(request).slice(),
  decode: (bytes) => IMPORT_REQUEST.read(new ByteReader(bytes)),
  trials: 800,
});

const importSteps = roundTrip<ImportStep[]>('wire/import-steps', {
  make: (random) => [
    { type: 'statement', sql: any.text(random), line: any.count(random) },
    {
      type: 'rows',
      table: 't',
      conflict: 1,
      columns: ['a'],
      width: 2,
      unused: [1],
      count: 1,
      bytes: any.bytes(random),
    },
  ],
  encode: (steps) =>
    written((out) => {
      for (const step of steps) STEP.write(out, step);
    }),
  decode: (bytes) => [...stepsIn(bytes)],
  trials: 500,
});

export const WIRE: readonly Target[] = [
  integers,
  base64,
  operation,
  command,
  entry,
  outcome,
  constraintNotes,
  membership,
  membershipEntry,
  level,
  transactionStep,
  importRequest,
  importSteps,
];
