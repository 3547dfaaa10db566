/** Tests the outcomes of writes: definite, in doubt, or never sent (rule C2). */
import { describe, expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import type { Clock } from '../../platform/contract.ts';
import type { Raft } from '../../raft/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import { KEY_HASH_BYTES, readBatchHeader, readCommand } from '../../wire/command.ts';
import { type EntryKind, entryPayload, stampEntry } from '../../wire/entry.ts';
import { COMMIT_CODE, Op, writeOperation } from '../../wire/operation.ts';
import { readOperation } from '../../wire/operation-reader.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { Node } from '../node.ts';
import { encodeCommand, NO_SESSION, operationBytes, writeOf } from './encode-command.ts';
import { NodeSession } from './node-session.ts';
import { bodyOf, type PendingWrite, type WriteGate } from './pending-write.ts';
import { Proposals } from './proposals.ts';
import { Stamper } from './timestamps.ts';

const LEADER = 7;

/** `Proposals` with a fake log and leader. */
class Stage {
  now = 0;
  leader = 0;
  /** Why Raft rejects proposals, or ''. */
  refusal: '' | 'transferring' = '';
  /** Sequences of the commands of each proposed entry. */
  readonly proposed: number[][] = [];
  /** Their SQL; null if it was omitted as a repetition. */
  readonly texts: (string | null)[] = [];
  readonly frames: { id: number; command: Uint8Array }[][] = [];
  readonly outcomes = new Map<number, CommandOutcome>();
  readonly proposals: Proposals;
  /** The operations that the gate took. It proposes a tick in place of each, as a real one proposes a transcript. */
  readonly gated: number[][] = [];
  #sequence = 0;

  constructor(limits: Partial<typeof DEFAULT_LIMITS> = {}) {
    this.proposals = new Proposals({
      limits: { ...DEFAULT_LIMITS, ...limits },
      clock: { now: () => this.now },
      timeouts: { requestMs: 500, quorumRttMs: 0 },
      seed: () => new Uint8Array(32),
      wake: () => {},
      needsOwnEntry: () => false,
      validate: () => {},
      maxEntryBytes: () => 1e6,
      forward: (_, writes) => {
        this.frames.push([...writes]);
        return true;
      },
      whenApplied: (_, run) => run(),
      openGate: () => {
        const take = (write: PendingWrite): void => {
          this.gated.push([...bodyOf(write)]);
          write.command = encodeCommand(NO_SESSION, Uint8Array.of(Op.tick));
          this.proposals.enqueue(write);
        };
        return { take, holds: () => false } as unknown as WriteGate;
      },
    });
  }

  get raft(): Raft {
    const propose = (record: Uint8Array, kind: EntryKind) => {
      if (this.refusal !== '') return this.refusal;
      const entry = stampEntry(record, 1, this.proposed.length + 1, kind, 0);
      const input = new ByteReader(entryPayload(entry));
      const { count } = readBatchHeader(input);
      const commands = Array.from({ length: count }, () => readCommand(input));
      this.proposed.push(commands.map(({ sequence }) => sequence));
      for (const { body } of commands) {
        const operation = readOperation(new ByteReader(body), 'above');
        if (operation.op === 'execute')
          this.texts.push(operation.sql === 'above' ? null : operation.sql);
      }
      return entry;
    };
    return { leader: this.leader, propose } as unknown as Raft;
  }

  write(timeoutMs = 10_000, bytes = 10): PendingWrite {
    const sequence = ++this.#sequence;
    const operation = { op: 'execute', sql: 'x'.repeat(bytes) } as const;
    return this.proposals.submit(
      { ...writeOf(operation), timeoutMs },
      { session: 1, sequence, acknowledged: 1 },
      (outcome) => {
        expect(this.outcomes.has(sequence), 'answered once').toBe(false);
        this.outcomes.set(sequence, outcome);
      },
    );
  }

  lead(): void {
    const clock = { monotonicMs: () => this.now, wallMs: () => this.now } as Clock;
    this.leader = 1;
    this.proposals.lead(new Stamper(clock, { wall: 0, elapsed: 0 }));
  }

  flush(): void {
    this.proposals.flush(this.raft);
  }

  follow(leader: number): void {
    this.leader = leader;
    this.proposals.leaderChanged();
    this.flush();
  }

  pass(ms: number): void {
    this.now += ms;
    this.proposals.expire(this.leader !== 0);
    this.flush();
  }

  refuse(id: number, code: 'OVERLOADED' | 'NOT_LEADER', outcome: 'not-applied' | 'unknown'): void {
    const error = new QuorliteError(code, 'refused', { outcome });
    this.proposals.forwardedOutcome(id, { ok: false, index: 0, error });
  }

  /** The code and outcome of a write's result; null while it is pending. */
  answer(sequence: number): [code: string, outcome: string] | null {
    const outcome = this.outcomes.get(sequence);
    if (!outcome) return null;
    return outcome.ok ? ['ok', 'applied'] : [outcome.error.code, outcome.error.outcome];
  }
}

describe('deadlines', () => {
  test('a write that waited in a batch is not applied, and not proposed later', () => {
    const stage = new Stage();
    stage.lead();
    stage.refusal = 'transferring';
    stage.write(100);
    stage.write(10_000);
    stage.write(100);
    stage.flush();
    stage.pass(200);
    expect(stage.answer(1)).toEqual(['TIMEOUT', 'not-applied']);
    expect(stage.answer(2)).toBeNull();
    stage.refusal = '';
    stage.flush();
    expect(stage.proposed).toEqual([[2]]);
  });

  test('a batch whose writes have all timed out is not proposed', () => {
    const stage = new Stage();
    stage.lead();
    stage.refusal = 'transferring';
    stage.write(100);
    stage.flush();
    stage.pass(200);
    stage.refusal = '';
    stage.flush();
    expect(stage.proposed).toEqual([]);
  });

  test('a write that was proposed is in doubt', () => {
    const stage = new Stage();
    stage.lead();
    stage.write(100);
    stage.flush();
    stage.pass(200);
    expect(stage.answer(1)).toEqual(['TIMEOUT', 'unknown']);
  });

  test('a write that waited for a leader is not applied', () => {
    const stage = new Stage();
    stage.write(100);
    stage.flush();
    stage.pass(200);
    expect(stage.answer(1)).toEqual(['NO_QUORUM', 'not-applied']);
    stage.follow(LEADER);
    expect(stage.frames).toEqual([]);
  });

  test('a write that is aborted while there is no leader is never sent', () => {
    const stage = new Stage();
    const write = stage.write();
    stage.flush();
    stage.proposals.abandon(write, (outcome) => new QuorliteError('ABORTED', '', { outcome }));
    expect(stage.answer(1)).toEqual(['ABORTED', 'not-applied']);
    stage.follow(LEADER);
    expect(stage.frames).toEqual([]);
  });
});

describe('forwarding', () => {
  test('a rejection of the first attempt is not-applied', () => {
    const stage = new Stage();
    stage.write();
    stage.follow(LEADER);
    stage.refuse(stage.frames[0]![0]!.id, 'OVERLOADED', 'not-applied');
    expect(stage.answer(1)).toEqual(['OVERLOADED', 'not-applied']);
  });

  test('a rejection after an unanswered attempt has an unknown outcome', () => {
    const stage = new Stage();
    stage.write();
    stage.follow(LEADER);
    stage.follow(LEADER + 1);
    stage.refuse(stage.frames[1]![0]!.id, 'OVERLOADED', 'not-applied');
    expect(stage.answer(1)).toEqual(['OVERLOADED', 'unknown']);
  });

  test('an attempt that was rejected as not-applied does not put the write in doubt', () => {
    const stage = new Stage();
    stage.write(5000);
    stage.follow(LEADER);
    stage.refuse(stage.frames[0]![0]!.id, 'NOT_LEADER', 'not-applied');
    stage.follow(0);
    stage.pass(6000);
    expect(stage.answer(1)).toEqual(['NO_QUORUM', 'not-applied']);
  });

  test('a write without a response is resent with exponential backoff', () => {
    const stage = new Stage();
    stage.write(100_000);
    stage.follow(LEADER);
    const sentAt: number[] = [0];
    for (let ms = 100; ms <= 8000; ms += 100) {
      const before = stage.frames.length;
      stage.pass(100);
      if (stage.frames.length > before) sentAt.push(ms);
    }
    expect(sentAt).toEqual([0, 1000, 3000, 7000]);
    const { id } = stage.frames.at(-1)![0]!;
    stage.proposals.forwardedOutcome(id, { ok: true, index: 1, result: { type: 'done' } });
    expect(stage.answer(1)).toEqual(['ok', 'applied']);
  });

  test('a success of an earlier attempt completes a resent write', () => {
    const stage = new Stage();
    stage.follow(LEADER);
    stage.write();
    stage.write();
    stage.flush();
    stage.pass(1000);
    const [first, again] = stage.frames.map((frame) => frame.map(({ id }) => id));
    expect(again).toHaveLength(2);
    stage.proposals.forwardedOutcome(first![0]!, { ok: true, index: 5, result: { type: 'done' } });
    expect(stage.answer(1)).toEqual(['ok', 'applied']);
    // A rejection applies to one attempt only.
    stage.refuse(first![1]!, 'OVERLOADED', 'not-applied');
    expect(stage.answer(2)).toBeNull();
    stage.refuse(again![0]!, 'OVERLOADED', 'unknown');
    stage.refuse(again![1]!, 'OVERLOADED', 'not-applied');
    expect(stage.answer(2)).toEqual(['OVERLOADED', 'not-applied']);
  });

  test('a retry during the apply of its entry is not proposed again, and takes over the outcome', () => {
    const follower = new Stage();
    follower.write(100_000);
    follower.follow(LEADER);
    const { command } = follower.frames[0]![0]!;
    const leader = new Stage();
    leader.lead();
    const answers: string[] = [];
    leader.proposals.submitForwarded(command, () => answers.push('first'));
    leader.flush();
    // Applying the entry takes a long time.
    const [write] = leader.proposals.takeWaiters(1, 1)!;
    leader.proposals.submitForwarded(command, () => answers.push('second'));
    leader.flush();
    expect(leader.proposed).toEqual([[1]]);
    leader.proposals.answer(write!, { ok: true, index: 1, result: { type: 'done' } });
    expect(answers).toEqual(['second']);
    // Afterwards it is a duplicate, which the state machine handles.
    leader.proposals.submitForwarded(command, () => {});
    leader.flush();
    expect(leader.proposed).toEqual([[1], [1]]);
  });

  test('writes with different idempotency keys are not mistaken for retries during an apply', () => {
    const leader = new Stage();
    leader.lead();
    const answers: string[] = [];
    function forward(key: string): void {
      const header = { ...NO_SESSION, key: { scope: '', key, hash: new Uint8Array(16) } };
      leader.proposals.submitForwarded(encodeCommand(header, Uint8Array.of(1, 0, 0, 0)), () =>
        answers.push(key),
      );
      leader.flush();
    }
    forward('a');
    const [write] = leader.proposals.takeWaiters(1, 1)!;
    forward('a');
    forward('b');
    leader.proposals.answer(write!, { ok: true, index: 1, result: { type: 'done' } });
    expect([answers, leader.proposed]).toEqual([['a'], [[0], [0]]]);
  });

  test('frames to the leader are bounded by bytes', () => {
    const stage = new Stage();
    for (let i = 0; i < 5; i++) stage.write(10_000, 600_000);
    stage.follow(LEADER);
    expect(stage.frames.map((frame) => frame.length)).toEqual([1, 1, 1, 1, 1]);
  });
});

describe('limits', () => {
  test('pending bytes are bounded, and released when writes complete', () => {
    const stage = new Stage({ maxPendingBytes: 1000 });
    stage.write(100, 490);
    expect(() => stage.write(100, 990)).not.toThrow();
    expect(() => stage.write()).toThrow('maxPendingBytes');
    stage.pass(200);
    expect(() => stage.write()).not.toThrow();
  });

  test('entries of an earlier leadership do not count as in flight', () => {
    const stage = new Stage();
    stage.lead();
    for (let i = 0; i < 4; i++) {
      stage.write();
      stage.flush();
    }
    stage.follow(0);
    stage.lead();
    stage.flush();
    expect(stage.proposed.flat().sort()).toEqual([1, 1, 2, 2, 3, 3, 4, 4]);
    expect(stage.proposals.takeWaiters(1, 1)?.map(({ sequence }) => sequence)).toEqual([1]);
  });
});

describe('repeated SQL that a batch omits still counts', () => {
  test('towards the size of an entry', () => {
    const stage = new Stage({ maxBatchBytes: 100_000 });
    stage.lead();
    for (let i = 0; i < 7; i++) stage.write(i === 0 ? 100 : 10_000, 30_000);
    stage.pass(200);
    expect(stage.proposed[0]).toEqual([2, 3, 4]);
  });

  test('towards maxPendingBytes', () => {
    const stage = new Stage({ maxPendingBytes: 100_000 });
    stage.lead();
    for (let i = 0; i < 4; i++) stage.write(10_000, 30_000);
    expect(() => stage.write()).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
  });
});

test('the leader also omits repeated SQL of forwarded writes', () => {
  const [follower, leader] = [new Stage(), new Stage()];
  follower.leader = 2;
  for (const bytes of [3, 3, 4, 4, 3]) follower.write(10_000, bytes);
  follower.pass(1);
  leader.lead();
  leader.write(10_000, 3);
  for (const { command } of follower.frames[0]!)
    leader.proposals.submitForwarded(command, () => {});
  leader.write(10_000, 4);
  leader.pass(1);
  expect(leader.texts).toEqual(['xxx', null, null, 'xxxx', null, 'xxx', 'xxxx']);
});

describe.each([
  ['SESSION_EXPIRED', 'session', 'RESULT_NOT_KEPT', 'unknown'],
  ['KEY_REFUSED', 'key', 'KEY_REFUSED', 'unknown'],
  ['OVERLOADED', 'key', 'OVERLOADED', 'unknown'],
  ['READ_ONLY', 'key', 'READ_ONLY', 'unknown'],
  ['READ_ONLY', 'session', 'READ_ONLY', 'not-applied'],
  ['SQL_CONSTRAINT', 'key', 'SQL_CONSTRAINT', 'not-applied'],
] as const)('%s from the log, for a write with a %s', (code, by, ...resent) => {
  const refusal = { ok: false, index: 1, error: new QuorliteError(code, 'refused') } as const;

  function forwarded(): Stage {
    const stage = new Stage();
    const key = { scope: '', key: 'k', hash: new Uint8Array(KEY_HASH_BYTES) };
    stage.proposals.submit(
      { ...writeOf({ op: 'execute', sql: 'x' }), timeoutMs: 10_000 },
      by === 'key' ? { ...NO_SESSION, key } : { session: 1, sequence: 1, acknowledged: 1 },
      (outcome) => stage.outcomes.set(1, outcome),
    );
    stage.follow(LEADER);
    return stage;
  }

  test('is not applied if no other attempt is in doubt', () => {
    const stage = forwarded();
    stage.refuse(1, 'NOT_LEADER', 'not-applied');
    stage.flush();
    stage.proposals.forwardedOutcome(2, refusal);
    expect(stage.answer(1)).toEqual([code, 'not-applied']);
  });

  test.each([1, 2])(`is ${resent[1]} as the response to attempt %i of two`, (id) => {
    const stage = forwarded();
    stage.pass(1000);
    stage.proposals.forwardedOutcome(id, refusal);
    expect(stage.answer(1)).toEqual(resent);
  });

  test(`is ${resent[1]} if the follower has become the leader`, () => {
    const stage = forwarded();
    stage.lead();
    stage.flush();
    stage.proposals.failed(stage.proposals.takeWaiters(1, 1)![0]!, refusal);
    expect(stage.answer(1)).toEqual(resent);
  });
});

/** A `NodeSession` on a leader. `apply` completes the only write of an entry, and returns its operation. */
function sessionStage(): {
  stage: Stage;
  session: NodeSession;
  apply(outcome: CommandOutcome): unknown;
} {
  const stage = new Stage();
  const session = new NodeSession({
    now: () => stage.now,
    options: {
      limits: DEFAULT_LIMITS,
      platform: { entropy: { fill: (out: Uint8Array) => out.fill(1) } },
    },
    replica: { proposals: stage.proposals, stateMachine: { main: { settings: () => ({}) } } },
  } as unknown as Node);
  function apply(outcome: CommandOutcome): unknown {
    stage.flush();
    const write = stage.proposals.takeWaiters(outcome.index, 1)![0]!;
    stage.proposals.answer(write, outcome);
    return readOperation(new ByteReader(bodyOf(write)));
  }
  stage.lead();
  return { stage, session, apply };
}

const DONE = { ok: true, result: { type: 'done' } } as const;
const EXPIRED = { ok: false, error: new QuorliteError('SESSION_EXPIRED', 'gone') } as const;

test('a write whose node session expired waits for a new session until its timeout', () => {
  const { stage, session, apply } = sessionStage();
  const heard: CommandOutcome[] = [];
  session.write({ ...writeOf({ op: 'execute', sql: 'x' }), timeoutMs: 100 }, (outcome) =>
    heard.push(outcome),
  );
  apply({ ...DONE, index: 1 });
  apply({ ...EXPIRED, index: 2 });
  expect(heard).toEqual([]);
  stage.now = 100;
  session.expire(true);
  expect(heard).toMatchObject([{ error: { code: 'TIMEOUT', outcome: 'not-applied' } }]);
});

test('writes keep their order when the node session expires', () => {
  const { stage, session, apply } = sessionStage();
  function write(sql: string): void {
    const operation = operationBytes((out) => writeOperation(out, { op: 'execute', sql }));
    session.write({ ...writeOf(operation), timeoutMs: 100 }, () => {});
    stage.flush();
  }
  session.open();
  apply({ ...DONE, index: 1 });
  write('a');
  write('b');
  apply({ ...EXPIRED, index: 2 });
  write('c');
  apply({ ...EXPIRED, index: 3 });
  apply({ ...DONE, index: 4 });
  stage.flush();
  expect(stage.texts.slice(2)).toEqual(['a', 'b', 'c']);
});

test('a commit whose node session expired is retried as a commit, and not as its transcript', () => {
  const { stage, session, apply } = sessionStage();
  const commit = [COMMIT_CODE, 1];
  session.write({ ...writeOf(Uint8Array.from(commit)), timeoutMs: 100 }, () => {});
  apply({ ...DONE, index: 1 });
  apply({ ...EXPIRED, index: 2 });
  apply({ ...DONE, index: 3 });
  expect(stage.gated).toEqual([commit, commit]);
});

describe.each(['a function', 'a Buffer'])('an operation that is passed as %s', (form) => {
  /** Writes the parameter 1, and then changes it. */
  function writeAndChange(session: NodeSession): void {
    const params = [1];
    const encode = (out: ByteWriter): void =>
      writeOperation(out, { op: 'execute', sql: 'x', params });
    const bytes = Buffer.from(operationBytes(encode));
    session.write(
      { code: Op.execute, operation: form === 'a Buffer' ? bytes : encode, timeoutMs: 100 },
      () => {},
    );
    params[0] = 2;
    bytes.set(operationBytes(encode));
  }

  test("keeps its parameters while it waits for the node's session", () => {
    const { session, apply } = sessionStage();
    writeAndChange(session);
    apply({ ...DONE, index: 1 });
    expect(apply({ ...DONE, index: 2 })).toMatchObject({ sql: 'x', params: [1] });
  });

  test("keeps its parameters when it is retried after the node's session expired", () => {
    const { session, apply } = sessionStage();
    session.open();
    apply({ ...DONE, index: 1 });
    writeAndChange(session);
    apply({ ...EXPIRED, index: 2 });
    apply({ ...DONE, index: 3 });
    expect(apply({ ...DONE, index: 4 })).toMatchObject({ sql: 'x', params: [1] });
  });
});
