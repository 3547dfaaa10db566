/** The reads and writes with which a leader prepares or follows an engine change. */

import type { ClusterMachine } from '../../state-machine/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { MAINTENANCE_STEPS } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { Operation } from '../../wire/operation.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { QueryRequest } from '../contract.ts';
import type { Node } from '../node.ts';
import { NO_SESSION, writeOf } from '../writes/encode-command.ts';

/** The pause between two steps, which leaves most of the time to clients. */
const PAUSE_MS = 5;

type Rows = readonly (readonly SqlValue[])[];

/** Whether the node leads, and has applied the entries of earlier leaders. */
export function isLeading({ replica }: Node): boolean {
  const { raft, stateMachine, stopped } = replica;
  return !stopped && raft.role === 'leader' && stateMachine.applied.term === raft.term;
}

/** One job, which belongs to the term and the engine in which it began. Its calls reject after either has changed. */
export class LeaderWork {
  readonly #node: Node;
  readonly #machine: ClusterMachine;
  readonly #term: number;
  readonly #engine: string;

  constructor(node: Node) {
    this.#node = node;
    this.#machine = node.replica.stateMachine;
    this.#term = node.replica.raft.term;
    this.#engine = this.#machine.engineName;
  }

  get isAbandoned(): boolean {
    const { stateMachine, raft } = this.#node.replica;
    const isSame = stateMachine === this.#machine && stateMachine.engineName === this.#engine;
    return !isSame || raft.term !== this.#term || !isLeading(this.#node);
  }

  async pause(): Promise<void> {
    this.#requireLead();
    const { timers } = this.#node.options.platform;
    await new Promise<void>((resolve) => timers.after(PAUSE_MS, resolve));
    this.#requireLead();
  }

  #requireLead(): void {
    if (this.isAbandoned) throw new QuorliteError('LEADER_CHANGED', 'the leader changed');
  }

  async query(database: DatabaseId, sql: string, params: SqlValue[] = []): Promise<Rows> {
    await this.pause();
    const request = { ...this.#request(database, sql), params };
    return new Promise((resolve, reject) => {
      this.#node.replica.reads.query(request, (error, result) =>
        error ? reject(error) : resolve(result!.rows),
      );
    });
  }

  /** Runs a query that reads a whole table and returns few rows. With threads, it has no deadline. */
  async scan(database: DatabaseId, sql: string): Promise<Rows> {
    if (!this.#node.options.openThreads) return this.query(database, sql);
    await this.pause();
    return new Promise((resolve, reject) => {
      this.#node.replica.reads.stream(this.#request(database, sql), (error, stream) => {
        const all: SqlValue[][] = [];
        function next(): void {
          stream!.next(1000, (failure, rows, isDone) => {
            if (failure) return reject(failure);
            all.push(...rows);
            if (isDone) resolve(all);
            else next();
          });
        }
        if (error) reject(error);
        else next();
      });
    });
  }

  #request(database: DatabaseId, sql: string): QueryRequest {
    const timeoutMs = this.#node.options.limits.maxRequestTimeoutMs;
    return {
      database,
      sql,
      timeoutMs,
      consistency: 'stale',
      isUnlimited: true,
      isMaintenance: true,
    };
  }

  /**
   * Writes even to a read-only or blocked database, without its limit on steps. Resolves when this node has applied the write.
   * The operation must be safe to repeat: in the node's session, it would wait for the blocked writes of embedded clients.
   */
  async write(database: DatabaseId, operation: Operation): Promise<void> {
    await this.pause();
    const { replica, options } = this.#node;
    await new Promise<void>((resolve, reject) => {
      replica.proposals.submit(
        {
          database,
          ...writeOf(operation),
          timeoutMs: options.limits.maxRequestTimeoutMs,
          maxSteps: MAINTENANCE_STEPS,
          waitForLongWrites: true,
        },
        NO_SESSION,
        (outcome) => (outcome.ok ? resolve() : reject(outcome.error)),
      );
    });
  }
}
