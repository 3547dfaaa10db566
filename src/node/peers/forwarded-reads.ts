/**
 * Runs a follower's reads on the leader while the follower applies a long entry. The leader adopted that entry from
 * its trial run, so it can serve them immediately. Responses travel as outcomes, which are encoded in slices and wait
 * for a full connection. The writes of `leader-relay.ts` take the same route.
 */
import { storedToken, tokenEnded, tokens } from '../../state-machine/modules/tokens.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { decodeCommand } from '../../wire/command.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import type {
  Callback,
  QueryRequest,
  QueryResult,
  QueryStream,
  ReadClient,
  WriteRequest,
} from '../contract.ts';
import type { Node } from '../node.ts';
import { encodeCommand, operationBytes } from '../writes/encode-command.ts';
import { failedOutcome } from '../writes/write-errors.ts';
import { FrameDeduplicator } from './frame-deduplicator.ts';
import type { LeaderCall } from './frames.ts';

/** Calls share the outcome channel with forwarded writes, whose ids stay below this. */
export const FIRST_CALL_ID: number = 2 ** 48;

/** The fields of a response besides its columns and rows. */
interface Details {
  readonly lagMs?: number | null;
  readonly tables?: readonly string[] | undefined;
  readonly isLast?: boolean;
  readonly digest?: number;
}

type Response = Details & Pick<QueryResult, 'columns' | 'rows' | 'index'>;

type Written = (outcome: CommandOutcome) => void;

const NO_ROWS = { columns: [], rows: [], index: 0 } as const;

/** The follower's side. Methods that start a call return a cancel function. */
export class LeaderReads {
  readonly #send: (to: ReplicaId, id: number, call: LeaderCall) => boolean;
  readonly #open = new Map<number, { readonly to: ReplicaId; readonly done: Callback<Response> }>();
  readonly #writes = new Map<number, { readonly to: ReplicaId; readonly done: Written }>();
  #nextId = FIRST_CALL_ID;

  /** `send` returns false if the frame was not sent. */
  constructor(send: (to: ReplicaId, id: number, call: LeaderCall) => boolean) {
    this.#send = send;
  }

  query(leader: ReplicaId, request: QueryRequest, done: Callback<QueryResult>): () => void {
    return this.#start(leader, { op: 'query', request }, (error, response) => {
      if (response === null) return done(error, null);
      const { columns, rows, index, lagMs = null, tables } = response;
      done(null, { columns, rows, index, lagMs, tables });
    });
  }

  stream(leader: ReplicaId, request: QueryRequest, done: Callback<QueryStream>): () => void {
    const of = this.#nextId;
    return this.#start(leader, { op: 'stream', request }, (error, opened) => {
      if (opened === null) return done(error, null);
      done(null, {
        columns: opened.columns,
        index: opened.index,
        next: (maxRows, callback) =>
          void this.#start(leader, { op: 'next', of, maxRows }, (failure, batch) =>
            callback(failure, (batch?.rows ?? []) as SqlValue[][], batch?.isLast ?? true),
          ),
        close: () => this.notify(leader, { op: 'close', of }),
      });
    });
  }

  /** Returns null, and never calls `done`, if the write was not sent. Throws if it cannot be encoded. */
  write(to: ReplicaId, request: WriteRequest, done: Written): (() => void) | null {
    const { key, scope, database, timeoutMs, waitForLongWrites, isOfToken } = request;
    const { id: session = 0, sequence = 0, acknowledged = 0 } = request.session ?? {};
    const header = { session, sequence, acknowledged, key };
    const command = encodeCommand(header, operationBytes(request.operation), scope, { database });
    const limits = { timeoutMs, waitForLongWrites, isOfToken };
    const id = this.#nextId++;
    if (!this.#send(to, id, { op: 'write', limits, command })) return null;
    this.#writes.set(id, { to, done });
    return () => {
      if (this.#writes.delete(id)) this.notify(to, { op: 'close', of: id });
    };
  }

  /** Gets the digest of the leader's tokens, with a linearizable read. */
  tokenDigest(leader: ReplicaId, timeoutMs: number, done: Callback<number>): () => void {
    return this.#start(leader, { op: 'tokens', timeoutMs }, (error, response) =>
      done(error, response?.digest ?? null),
    );
  }

  /** Sends a call that has no response. */
  notify(leader: ReplicaId, call: LeaderCall): void {
    this.#send(leader, this.#nextId++, call);
  }

  #start(to: ReplicaId, call: LeaderCall, done: Callback<Response>): () => void {
    const id = this.#nextId++;
    let failure: QuorliteError | null = null;
    try {
      if (this.#send(to, id, call)) this.#open.set(id, { to, done });
      else failure = leaderLost();
    } catch (error) {
      // A parameter cannot be encoded.
      failure = asQuorliteError(error, 'not-applied');
    }
    if (failure) done(failure, null);
    return () => {
      if (this.#open.delete(id)) this.notify(to, { op: 'close', of: id });
    };
  }

  answered(id: number, outcome: CommandOutcome): void {
    const write = this.#writes.get(id);
    this.#writes.delete(id);
    write?.done(outcome);
    const open = this.#open.get(id);
    if (open === undefined) return;
    this.#open.delete(id);
    if (!outcome.ok) open.done(outcome.error, null);
    else if (outcome.result.type === 'statements') {
      const [details, { columns = [], rows = [] }] = outcome.result.results as [
        StatementResult,
        StatementResult,
      ];
      const rest: Details = JSON.parse(details.rows![0]![0] as string);
      open.done(null, { ...rest, columns, rows, index: outcome.index });
    }
  }

  /** Fails the calls to `peer`, or all calls. */
  lost(peer?: ReplicaId): void {
    for (const [id, { to, done }] of [...this.#open]) {
      if ((peer === undefined || to === peer) && this.#open.delete(id)) done(leaderLost(), null);
    }
    for (const [id, { to, done }] of [...this.#writes]) {
      if ((peer === undefined || to === peer) && this.#writes.delete(id))
        done(failedOutcome('LEADER_CHANGED', 'the node lost its leader', 'unknown'));
    }
  }
}

/** The leader's side of one connection. The node's read limits apply, with the follower as one client. */
export class FollowerReads {
  readonly #node: Node;
  readonly #client: ReadClient;
  readonly #give: (id: number, outcome: CommandOutcome) => void;
  /** A duplicate of `next` would skip rows. */
  readonly #seen = new FrameDeduplicator();
  /** Running reads and open streams, by the id of the call that started them. */
  readonly #open = new Map<number, { cancel(): void; stream?: QueryStream }>();

  constructor(node: Node, client: ReadClient, give: (id: number, outcome: CommandOutcome) => void) {
    this.#node = node;
    this.#client = client;
    this.#give = give;
  }

  serve(id: number, call: Exclude<LeaderCall, { op: 'abandon' }>): void {
    if (this.#seen.admit([{ id }]).length === 0) return;
    const { replica } = this.#node;
    if (call.op === 'close') {
      this.#open.get(call.of)?.cancel();
      this.#open.delete(call.of);
    } else if (call.op === 'next') this.#next(id, call.of, call.maxRows);
    else if (replica.raft.role !== 'leader') this.#respond(id, leaderLost(), null);
    else if (call.op === 'write') this.#write(id, call);
    else if (call.op === 'tokens') {
      replica.reads.whenFresh({ consistency: 'linearizable', timeoutMs: call.timeoutMs }, (error) =>
        this.#respond(id, error, { ...NO_ROWS, digest: tokenDigestOf(this.#node) }),
      );
    } else if (call.op === 'query') this.#query(id, { ...call.request, client: this.#client });
    else this.#stream(id, { ...call.request, client: this.#client });
  }

  #write(id: number, { limits, command }: LeaderCall & { op: 'write' }): void {
    const { body, session, sequence, acknowledged, key, scope, database } = decodeCommand(command);
    const request: WriteRequest = {
      ...limits,
      code: body[0]!,
      operation: body,
      session: session === 0 ? undefined : { id: session, sequence, acknowledged },
      key,
      scope,
      database,
    };
    const running = { cancel: (): void => {} };
    this.#open.set(id, running);
    running.cancel = this.#node.service.write(request, (outcome) => {
      this.#open.delete(id);
      this.#give(id, outcome);
    });
  }

  #query(id: number, request: QueryRequest): void {
    const { service } = this.#node;
    const running = { cancel: (): void => {} };
    this.#open.set(id, running);
    running.cancel = service.query(request, (error, result) => {
      this.#open.delete(id);
      const refusal = this.#tokenError(request);
      if (refusal) return this.#respond(id, refusal, null);
      let response: Response | null = result;
      try {
        // The follower's schema may be older.
        if (result && request.tables)
          response = {
            ...result,
            tables: service.tablesRead(request.sql, request.database, result.tables),
          };
      } catch (thrown) {
        return this.#respond(id, asQuorliteError(thrown, 'not-applied'), null);
      }
      this.#respond(id, error, response);
    });
  }

  #stream(id: number, request: QueryRequest): void {
    const opening = { cancel: (): void => {} };
    this.#open.set(id, opening);
    opening.cancel = this.#node.service.stream(request, (error, stream) => {
      const refusal = this.#tokenError(request) ?? error;
      if (refusal) {
        stream?.close();
        this.#open.delete(id);
        return this.#respond(id, refusal, null);
      }
      this.#open.set(id, { stream: stream!, cancel: () => stream!.close() });
      this.#respond(id, null, { columns: stream!.columns, rows: [], index: stream!.index });
    });
  }

  #next(id: number, of: number, maxRows: number): void {
    const stream = this.#open.get(of)?.stream;
    if (stream === undefined) {
      this.#respond(id, leaderLost(), null);
      return;
    }
    stream.next(maxRows, (error, rows, isLast) => {
      if (error || isLast) this.#open.delete(of);
      this.#respond(id, error, { columns: stream.columns, rows, index: stream.index, isLast });
    });
  }

  /**
   * The follower checks a token in its own state, which is older than the one that the read saw here. Below `minIndex`,
   * a missing token may be newer than this node's state, and the read has seen nothing that the follower lacks.
   */
  #tokenError({ tokenId, minIndex = 0 }: QueryRequest): QuorliteError | null {
    const { applyWaiters, stateMachine } = this.#node.replica;
    if (tokenId === undefined || applyWaiters.applied < minIndex) return null;
    return storedToken(stateMachine.main, tokenId) ? null : tokenEnded();
  }

  #respond(id: number, error: QuorliteError | null, response: Response | null): void {
    if (error !== null) {
      this.#give(id, { ok: false, index: 0, error });
      return;
    }
    const { columns, rows, index, ...details } = response!;
    const results = [
      { columns: [{ name: '', decltype: null }], rows: [[JSON.stringify(details)]] },
      { columns, rows },
    ].map((table) => ({ rowsAffected: 0, lastInsertRowid: 0, ...table }));
    this.#give(id, { ok: true, index, result: { type: 'statements', results } });
  }

  /** The connection has closed. */
  close(): void {
    for (const { cancel } of [...this.#open.values()]) cancel();
    this.#open.clear();
  }
}

/** A checksum of the tokens in the applied state. */
export function tokenDigestOf({ replica }: Node): number {
  return replica.stateMachine.main.modules?.recordsIfAny(tokens)?.digest ?? 0;
}

function leaderLost(): QuorliteError {
  return new QuorliteError(
    'LEADER_CHANGED',
    'the node lost the leader that was running this request',
    {
      outcome: 'not-applied',
    },
  );
}
