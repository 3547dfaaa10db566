/** A virtual cluster with a sharing definition, and the simplest device that can pull from it. */

import { expect } from 'vitest';
import { readAll } from '../../src/features/devices/offline/replica-reads.ts';
import {
  type ComparedRows,
  deviceDigests,
  staleDeletions,
} from '../../src/features/devices/sharing/device/digests.ts';
import type { PullServer } from '../../src/features/devices/sharing/node/contract.ts';
import { pullsOf } from '../../src/features/devices/sharing/node/contract.ts';
import { RowSnapshot, type Work } from '../../src/features/devices/sharing/node/snapshot.ts';
import type { SharingDefinition } from '../../src/features/devices/sharing/wire/definition.ts';
import {
  type Comparison,
  type DeviceSchema,
  NO_CURSOR,
  type PullRequest,
  type PullResponse,
  type StatementRun,
} from '../../src/features/devices/sharing/wire/pull.ts';
import { PullExchange } from '../../src/features/devices/sharing/wire/pull-exchange.ts';
import { writeOf } from '../../src/node/writes/encode-command.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { runToCompletion } from '../../src/state-machine/time-slicing.ts';
import { ByteReader, repeated } from '../../src/wire/bytes.ts';
import type { Operation } from '../../src/wire/operation.ts';
import type { CommandOutcome } from '../../src/wire/result.ts';
import { type BoundValue, readInput, TAG_TEXT } from '../../src/wire/value.ts';
import type { Engine } from '../../wasm/engine.ts';
import { engineUnderTest } from './engine.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
} from './entries.ts';
import { LISTS, LISTS_SCHEMA } from './sharing.ts';
import { ServedCluster, type ServedClusterOptions } from './virtual-clients.ts';

interface Options extends ServedClusterOptions {
  readonly schema?: string;
  readonly definition?: SharingDefinition;
}

export class SharingCluster extends ServedCluster {
  definition!: SharingDefinition;
  /** The database that all methods use. */
  database = 0;

  constructor(
    seed: number,
    { schema = LISTS_SCHEMA, definition = LISTS, ...options }: Options = {},
  ) {
    super(seed, { size: 1, ...options });
    this.run(schema);
    this.share(definition);
  }

  machine(id = this.elect().id): StateMachine {
    return this.opened(id).service.inside!.replica.stateMachine.databases.get(this.database)!;
  }

  pulls(id = 1): PullServer {
    return pullsOf(this.opened(id).service.inside!);
  }

  wait<T>(start: (done: (error: Error | null, value: T | null) => void) => void): T {
    let result: Error | T | null = null;
    start((error, value) => (result = error ?? value));
    this.until(() => result !== null, 60_000, 'no result');
    if ((result as unknown) instanceof Error) throw result;
    return result as T;
  }

  attempt(given: string | Operation | Uint8Array): CommandOutcome {
    const write: Operation | Uint8Array =
      typeof given === 'string' ? { op: 'batch', sql: given, atomic: true } : given;
    const operation = write instanceof Uint8Array ? write : operationBytes(write);
    const request = { ...writeOf(operation), database: this.database, timeoutMs: 30_000 };
    return this.wait((done) =>
      this.elect().service.write(request, (outcome) => done(null, outcome)),
    );
  }

  run(write: string | Operation | Uint8Array): void {
    resultOf(this.attempt(write));
  }

  share(definition: SharingDefinition): void {
    const replaces = this.definition?.version ?? 0;
    this.run({ op: 'share', definition: JSON.stringify(definition), replaces });
    this.definition = definition;
  }

  metric(name: string, id = 1): number {
    return this.member(id)
      .service.metrics()
      .find((one) => one.name === `quorlite_${name}`)!.value;
  }
}

export class PullingDevice {
  cursor = NO_CURSOR;
  schema!: DeviceSchema;
  machine!: StateMachine;
  /** All bytes that it has received, as Latin-1. */
  received = '';
  comparisons: Comparison[] = [];
  listedBytes: number | undefined;
  readonly #cluster: SharingCluster;
  readonly subject: string;
  readonly #engine: Engine;

  constructor(cluster: SharingCluster, subject: string, engine: Engine = engineUnderTest()) {
    this.#engine = engine;
    this.#cluster = cluster;
    this.subject = subject;
  }

  begin(request: Partial<PullRequest> = {}): PullExchange {
    return new PullExchange(
      {
        cursor: this.cursor,
        epochs: [],
        digests: [],
        waits: false,
        ...request,
      },
      this.listedBytes,
    );
  }

  call(exchange: PullExchange): Parameters<PullServer['pull']>[0] {
    const { subject } = this;
    return {
      database: this.#cluster.database,
      subject,
      user: subject,
      body: exchange.next(),
      waitMs: 25_000,
    };
  }

  fetchPart(exchange: PullExchange, id = 1): Uint8Array {
    const cluster = this.#cluster;
    const bytes = cluster.wait<Uint8Array>((done) =>
      cluster.pulls(id).pull(this.call(exchange), done),
    );
    this.received += Buffer.from(bytes).toString('latin1');
    return bytes;
  }

  fetch(exchange = this.begin(), id = 1): PullResponse {
    return exchange.receive(this.fetchPart(exchange, id)) ?? this.fetch(exchange, id);
  }

  digests(wanted: Comparison = {}): PullRequest['digests'] {
    return this.#withRows((rows) => deviceDigests(rows, wanted));
  }

  #withRows<T>(work: (rows: ComparedRows) => Work<T>): T {
    const snapshot = new RowSnapshot(this.machine);
    const scan = snapshot.scan.bind(snapshot);
    try {
      return runToCompletion(
        work({ scopes: this.cursor.scopes, tables: this.schema.tables, scan }),
      );
    } finally {
      snapshot.close();
    }
  }

  /** Pulls, applies the response, and compares the result with the member's rows. */
  sync(request: Partial<PullRequest> = {}, id = 1): PullResponse {
    let response = this.fetch(this.begin(request), id);
    if (response.compare) {
      this.comparisons.push(response.compare);
      response = this.fetch(
        this.begin({ ...request, digests: this.digests(response.compare) }),
        id,
      );
    }
    this.apply(response);
    this.expectExact(id);
    return response;
  }

  apply({ schema, stale, runs, cursor }: PullResponse): void {
    if (schema) {
      this.machine?.close();
      this.machine = openTestMachine({ engine: this.#engine });
      this.schema = schema;
      raiseLevel(this.machine);
    }
    const writes = [
      ...(schema?.sql ?? []).map((sql) => execute(unreserved(sql))),
      ...(stale ? this.#withRows((rows) => staleDeletions(rows, stale)) : []).flatMap(writesOf),
      ...runs.flatMap(writesOf),
    ];
    if (writes.length > 0) applyNext(this.machine, ...writes).forEach(resultOf);
    this.cursor = cursor;
  }

  expectExact(id = 1): void {
    const { tables, members } = this.#cluster.definition;
    const groups = `SELECT ${tables[members.table]!.group} FROM ${members.table} WHERE ${members.user} = ?`;
    for (const [name, { group, user, columns }] of Object.entries(tables)) {
      if (columns.length === 0) continue;
      const cells = columns.map(
        (one) => `quote(${one}) || iif(length(${one}) < 99, hex(${one}), '')`,
      );
      const select = `SELECT ${cells.join(" || ' ' || ")} FROM ${name}`;
      const visible = group ? `${group} IN (${groups})` : user ? `${user} = ?` : '? NOT NULL';
      expect(readAll(this.machine, `${select} ORDER BY 1`), `${name} of ${this.subject}`).toEqual(
        readAll(this.#cluster.machine(id), `${select} WHERE ${visible} ORDER BY 1`, [this.subject]),
      );
    }
  }
}

/** Ordinary writes cannot change internal tables. */
function unreserved(sql: string): string {
  return sql.replace('quorlite_uploads', 'uploads');
}

/** Text is bound as bytes. A row that was not deleted first fails. */
function writesOf({ sql, count, values }: StatementRun): Operation[] {
  const input = new ByteReader(values);
  return repeated(count, () => {
    const params: BoundValue[] = [];
    const text = unreserved(sql)
      .replace(/^REPLACE/, 'INSERT')
      .replaceAll('?', () => {
        const isText = values[input.at] === TAG_TEXT;
        if (isText) input.skip(1);
        params.push(isText ? input.blob() : (readInput(input) as BoundValue));
        return isText ? "(? || '')" : '?';
      });
    return execute(text, params);
  });
}

/** A subquery with the column `n`, from 1 to `count`. */
export function series(count: number): string {
  return `(WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT ${count}) SELECT n FROM s)`;
}
