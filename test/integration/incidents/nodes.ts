/** Shared helpers for incidents that run whole nodes in virtual time. */
import type { QueryResult } from '../../../src/node/contract.ts';
import type { Fault, FileOperation } from '../../../src/storage/faulty-folder.ts';
import type { Lane, Transport } from '../../../src/transport/contract.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { others } from '../../support/cluster-setup.ts';
import type { VirtualCluster, VirtualMember } from '../../support/virtual-cluster.ts';

/** The shortest election timeout of a virtual cluster. */
export const ELECTION_MS = 1000;
/** Checkpoints are taken when a test asks for them. */
export const ON_DEMAND = { checkpoint: { bytes: 1e9, ms: 1e9 } } as const;
/** An I/O error. */
export const EIO: Fault = { type: 'error', kind: 'io' };

/** The leader and two followers. */
export function roles(cluster: VirtualCluster): [VirtualMember, VirtualMember, VirtualMember] {
  const leader = cluster.elect();
  const [one, two] = others(cluster, leader.id).map((id) => cluster.member(id));
  return [leader, one!, two!];
}

/** A gauge or counter; `name` is without `quorlite_`. */
export function metric({ service }: VirtualMember, name: string): number {
  return service.metrics().find((each) => each.name === `quorlite_${name}`)!.value;
}

/** Adds `count` rows to `t`, one entry each. */
export function insert(cluster: VirtualCluster, count: number, bytes: number = 10): void {
  const { id } = cluster.elect();
  for (let i = 0; i < count; i++) {
    cluster.execute(id, 'INSERT INTO t (v) VALUES (?)', ['x'.repeat(bytes)]);
  }
}

/** The number of rows in `t` on a node, by a stale read. */
export function rowsAt(cluster: VirtualCluster, id: number): number {
  return cluster.rows(id, 'SELECT count(*) FROM t', 'stale')[0]![0] as number;
}

/** Takes a checkpoint and returns its index, or null if it failed or the process crashed. */
export function checkpoint(
  cluster: VirtualCluster,
  { service, process }: VirtualMember,
): number | null {
  let index: number | null | undefined;
  process.platform.timers.soon(() => {
    service.checkpoint((_, taken) => {
      index = taken?.index ?? null;
    });
  });
  cluster.until(() => index !== undefined || !process.alive, 5000, 'no checkpoint');
  return index ?? null;
}

/**
 * Kills a member, and repeats `write` until the leader has compacted the entries that the member
 * lacks.
 */
export function leaveBehind(cluster: VirtualCluster, late: VirtualMember, write: () => void): void {
  late.process.kill();
  for (let round = 0; round < 3; round++) {
    write();
    checkpoint(cluster, cluster.elect());
    cluster.world.run(3000);
  }
}

/** A pending linearizable read. */
export interface Reading {
  answer: QueryResult | QuorliteError | null;
}

/** Asks a member for the number of rows in `t`, as soon as its process runs. */
export function startRead({ service, process }: VirtualMember): Reading {
  const reading: Reading = { answer: null };
  const request = { sql: 'SELECT count(*) FROM t', consistency: 'linearizable' } as const;
  process.platform.timers.soon(() => {
    service.query({ ...request, timeoutMs: 5000 }, (error, result) => {
      reading.answer = error ?? result;
    });
  });
  return reading;
}

/**
 * Runs `attempt` with a fault at its first disk operation, then at the second, and so on until a
 * run meets no fault.
 * `attempt` calls `isDue` for each operation that counts, which returns true from the chosen one
 * on. Returns the chosen operations, such as `rename manifest-N.tmp`.
 */
export function atEveryOperation(
  attempt: (isDue: (operation: FileOperation) => boolean) => void,
): string[] {
  const met: string[] = [];
  for (let chosen = 0; chosen === met.length; chosen++) {
    let seen = 0;
    attempt(({ kind, file }) => {
      if (seen === chosen) met.push(`${kind} ${file.replace(/\d+/g, 'N')}`);
      return seen++ >= chosen;
    });
  }
  return met;
}

/** Returns the parts to send in place of a frame, or null to drop it. */
export type Tamper = (
  frame: { readonly from: number; readonly to: number; readonly lane: Lane },
  parts: readonly Uint8Array[],
) => readonly Uint8Array[] | null;

/**
 * A cluster's `transport` option that passes every frame through `tamper`. Connections stay up
 * regardless.
 */
export function tampering(tamper: Tamper): (real: Transport, from: number) => Transport {
  return (real, from) => {
    const send = real.send.bind(real);
    real.send = (replica, lane, parts, all) => {
      const to = real.peers().find(({ hello }) => hello.replica === replica)?.hello.node ?? 0;
      const sent = tamper({ from, to, lane }, parts);
      return sent === null || send(replica, lane, sent, all);
    };
    return real;
  };
}
