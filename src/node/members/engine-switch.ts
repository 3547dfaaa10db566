/**
 * Switches the cluster to another SQL engine (rule C8, decision 0050). The leader proposes the switch when every
 * member, including learners, has that engine and it can use the schema. An operator asks for it, except for an upgrade to
 * the engine that all members are configured with.
 */
import { namesPrevious } from '../../../wasm/load/sqlite-hash.ts';
import type { AvailableEngines } from '../../state-machine/contract.ts';
import {
  engineNames,
  engineOf,
  findEngine,
  isUpgrade,
  selectsEngine,
} from '../../state-machine/database/engines.ts';
import type { Identity } from '../../storage/contract.ts';
import type { Hello } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import { decodeEngineChange, encodeEngineChange } from '../../wire/engine-change.ts';
import { EntryKind, entryPayload, type LogIndex, makeEntry } from '../../wire/entry.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import type { EngineStatus } from '../contract.ts';
import type { Node } from '../node.ts';
import { SchemaCheck } from './schema-check.ts';

/** Delay before a request is tried again, while the leader cannot propose it. */
const RETRY_MS = 50;
/** The longest delay between two attempts to compact the log, which a slow follower or a full disk can prevent. */
const COMPACT_MAX_MS = 60_000;

type Done = (error: QuorliteError | null) => void;

/** The engine fields of a node's hello. */
export function helloEngines(
  available: AvailableEngines,
  identity?: Identity | null,
): Pick<Hello, 'engine' | 'engines'> {
  const engines = engineNames(available);
  const engine = identity?.engine ?? engines[0]!;
  return engines.join() === engine ? { engine } : { engine, engines };
}

export function enginesOf({ engine, engines = [engine] }: Hello): readonly string[] {
  return engines;
}

export class EngineSwitch {
  readonly #node: Node;
  /** The engine in force at the last `step`. */
  #seen: string;
  /** The log may hold entries of an earlier engine up to this index. */
  #switchedBy: LogIndex;
  #compaction = { at: 0, attempts: 0 };
  /** The schema checks since the last switch, by the name of the target engine. */
  readonly #checks = new Map<string, SchemaCheck>();

  constructor(node: Node) {
    this.#node = node;
    const { stateMachine, start } = node.replica;
    this.#seen = stateMachine.engineName;
    this.#switchedBy = start.entries.findLast(({ kind }) => kind === EntryKind.engine)?.index ?? 0;
  }

  /** Called periodically on every member. */
  step(): void {
    const { replica, options } = this.#node;
    const { engineName, applied } = replica.stateMachine;
    if (engineName !== this.#seen) {
      options.logger.info('engine changed', { from: this.#seen, to: engineName });
      this.#seen = engineName;
      for (const check of this.#checks.values()) check.stop();
      this.#checks.clear();
      this.#switchedBy = applied.index;
      this.#compaction = { at: 0, attempts: 0 };
    }
    this.#compact();
    if (replica.raft.role !== 'leader') return;
    const to = engineOf(options.engine);
    if (!isUpgrade(engineName, to) || this.#upgradeObstacle(to) !== '' || this.#isBusy) return;
    const { problem, remaining } = this.#checkSchemas(to, false);
    if (problem === null && remaining === 0) this.#propose(to);
  }

  /** Drops the entries of earlier engines, so that neither a restart nor a new member needs them. */
  #compact(): void {
    const { replica, checkpointer } = this.#node;
    const isDue =
      replica.raft.firstIndex <= this.#switchedBy &&
      replica.stateMachine.applied.index >= this.#switchedBy;
    if (!isDue || checkpointer.running || this.#node.now() < this.#compaction.at) return;
    // The log reaches back to the second-newest checkpoint, so this takes two calls.
    checkpointer.repeat(() => {
      const attempts = this.#compaction.attempts + 1;
      const delayMs = backoff([2 * RETRY_MS, COMPACT_MAX_MS], attempts);
      this.#compaction = { at: this.#node.now() + delayMs, attempts };
    });
  }

  /**
   * Called when this node becomes leader. A sole member may have started without the engine in force
   * (`recovery/recover.ts`), and then switches before it accepts a write. The entry that raises its level is in the log already.
   */
  lead(): void {
    const { replica, options } = this.#node;
    const { lacksEngine, engineName } = replica.stateMachine;
    const to = engineOf(options.engine);
    const isAlone = replica.raft.membership.members.length === 1;
    if (!lacksEngine || !isAlone || !isUpgrade(engineName, to) || this.#coming !== engineName)
      return;
    this.#propose(to);
  }

  /** Runs an operator's request on the leader. `deadline` is monotonic. */
  request(selector: string, dryRun: boolean, deadline: number, done: Done): void {
    const { replica, options } = this.#node;
    const again = (): void => this.request(selector, dryRun, deadline, done);
    if (replica.stopped || replica.raft.role !== 'leader') {
      done(new QuorliteError('NOT_LEADER', 'this node is not the leader'));
      return;
    }
    const isLate = this.#node.now() + RETRY_MS >= deadline;
    if (this.#isBusy) {
      const what = 'the leader was busy with another change until the timeout; nothing was changed';
      if (isLate) done(new QuorliteError('TIMEOUT', what));
      else options.platform.timers.after(RETRY_MS, again);
      return;
    }
    const to = this.#select(selector);
    if (typeof to !== 'string' || to === replica.stateMachine.engineName) {
      done(typeof to === 'string' ? null : to);
      return;
    }
    const refusal = this.#refusal(to, dryRun);
    const remaining = refusal === null ? this.#checks.get(to)!.remaining : 0;
    if (remaining > 0) {
      const what = `the schemas of ${remaining} databases are not checked yet; nothing was changed. Repeat the request to continue`;
      if (this.#node.now() + 2 * RETRY_MS >= deadline) done(new QuorliteError('TIMEOUT', what));
      else options.platform.timers.after(RETRY_MS, again);
      return;
    }
    if (refusal !== null || dryRun) {
      done(refusal);
      return;
    }
    const index = this.#propose(to);
    const retry = (): void => {
      if (isLate) done(new QuorliteError('TIMEOUT', 'the switch timed out; nothing was changed'));
      else options.platform.timers.after(RETRY_MS, again);
    };
    if (index === null) retry();
    // The entry has no effect after a schema change, and a new leader may have replaced it.
    else
      replica.applyWaiters.wait(index, () =>
        replica.stateMachine.engineName === to ? done(null) : retry(),
      );
  }

  #select(selector: string): string | QuorliteError {
    const known = this.#known();
    const selected = known.filter((name) => selectsEngine(selector, name));
    if (selected.length === 1) return selected[0]!;
    // The name `sqlite` also matches the previous engine, but does not mean it.
    const meant = selected.filter((name) => !namesPrevious(name));
    if (meant.length === 1) return meant[0]!;
    const [code, what] =
      selected.length === 0
        ? (['NOT_FOUND', 'no reachable member has that engine'] as const)
        : (['BAD_REQUEST', 'several engines have that name: add the version'] as const);
    return new QuorliteError(
      code,
      `${what}. Nothing was changed. The members have ${known.join(', ')}`,
    );
  }

  #refusal(to: string, isDryRun: boolean): QuorliteError | null {
    const refuse = (code: QuorliteError['code'], why: string): QuorliteError =>
      new QuorliteError(code, `cannot switch to ${to}: ${why}. Nothing was changed`, {
        retryable: false,
      });
    const lacking = this.#membersWithout((engines) => engines.includes(to));
    if (lacking.length > 0) {
      const who = this.#describe(lacking, 'lacks it');
      return refuse('CONFLICT', `${who}; start every member with that engine in extraEngines`);
    }
    const configured = engineOf(this.#node.options.engine);
    if (isUpgrade(to, configured) && this.#upgradeObstacle(configured) === '') {
      const why = `the cluster would upgrade to ${configured} again; set the option engine of a member to the older build first`;
      return refuse('CONFLICT', why);
    }
    const { problem } = this.#checkSchemas(to, isDryRun);
    return problem === null ? null : refuse('NOT_SUPPORTED', problem.text);
  }

  /** Why the cluster cannot upgrade to `to`, apart from its schema; otherwise ''. */
  #upgradeObstacle(to: string): string {
    const others = this.#membersWithout(([configured]) => configured === to);
    return this.#describe(others, 'is configured with another engine');
  }

  /** Continues the check for the engine `to`. */
  #checkSchemas(to: string, isDryRun: boolean): SchemaCheck {
    const check =
      this.#checks.get(to) ?? new SchemaCheck(this.#node, findEngine(this.#node.options, to)!);
    this.#checks.set(to, check);
    check.step(isDryRun);
    return check;
  }

  /** A member that an unapplied change adds has not been checked for the engine. A new level may allow a rewrite of rows. */
  get #isBusy(): boolean {
    const { raft, applying, isBelowFloor } = this.#node.replica;
    const isChange = (kind: EntryKind): boolean =>
      kind === EntryKind.membership || kind === EntryKind.engine || kind === EntryKind.level;
    if (!raft.ready || applying || isBelowFloor) return true;
    return this.#unapplied().some(({ kind }) => isChange(kind));
  }

  #unapplied() {
    const { raft, stateMachine } = this.#node.replica;
    const from = Math.max(raft.firstIndex, stateMachine.applied.index + 1);
    return raft.entries(from, raft.lastIndex, Number.POSITIVE_INFINITY);
  }

  /** The engine in force, or the one that an unapplied entry switches to. */
  get #coming(): string {
    const entry = this.#unapplied().findLast(({ kind }) => kind === EntryKind.engine);
    const { engineName } = this.#node.replica.stateMachine;
    return entry ? decodeEngineChange(entryPayload(entry)).to : engineName;
  }

  #propose(to: string): LogIndex | null {
    const { replica, options } = this.#node;
    const { engineName: from, databases } = replica.stateMachine;
    const schemaAt = databases
      .all()
      .reduce((at, { schema }) => Math.max(at, schema!.changedAt()), 0);
    const payload = encodeEngineChange({ from, to, schemaAt });
    const { bytes } = makeEntry(0, 0, EntryKind.engine, payload);
    const entry = replica.withRaft((core) => core.propose(bytes, EntryKind.engine));
    if (typeof entry === 'string') return null;
    options.logger.info('switching engine', { from, to, index: entry.index });
    return entry.index;
  }

  /** Whether a node that wants to join has every engine that the leader's log needs. If not, it waits for a compaction. */
  canReplay({ replica: id }: MemberInfo): boolean {
    const { raft } = this.#node.replica;
    const hello = this.#node.peers.connected(id)?.peer.hello;
    return raft
      .entries(raft.firstIndex, raft.lastIndex, Number.POSITIVE_INFINITY)
      .filter(({ kind }) => kind === EntryKind.engine)
      .map((entry) => decodeEngineChange(entryPayload(entry)))
      .every(({ from, to }) => hello && [from, to].every((one) => enginesOf(hello).includes(one)));
  }

  /** Why a node cannot join, although it was admitted before a switch; otherwise undefined. */
  joinRefusal({ replica, node }: MemberInfo): QuorliteError | undefined {
    const engines = this.#enginesOf(replica);
    const needed = this.#coming;
    if (engines === undefined || engines.includes(needed)) return undefined;
    const what = `the cluster runs ${needed}, but node ${node} lacks it: add it to extraEngines there`;
    return new QuorliteError('ENGINE_MISMATCH', what);
  }

  status(): EngineStatus {
    const current = this.#node.replica.stateMachine.engineName;
    const listed = this.#known().filter((name) => name === current || !namesPrevious(name));
    const available = listed.map((name) => ({
      name,
      missingOn: this.#membersWithout((engines) => engines.includes(name)).map(({ node }) => node),
    }));
    const to = engineOf(this.#node.options.engine);
    const found = this.#checks.get(to)?.problem;
    // Every tenant can read the status.
    const problem = found?.database
      ? 'it cannot use the schema of a database; a dry run of the switch names it'
      : found?.text;
    const obstacle = isUpgrade(current, to) ? this.#upgradeObstacle(to) || problem : null;
    return { current, available, waiting: obstacle ? `not upgrading to ${to}: ${obstacle}` : '' };
  }

  /** The engine in force, and those that some member is known to have. */
  #known(): string[] {
    const { stateMachine, raft } = this.#node.replica;
    const available = raft.membership.members.flatMap(
      ({ replica }) => this.#enginesOf(replica) ?? [],
    );
    return [...new Set([stateMachine.engineName, ...available])];
  }

  /** The members whose engines fail `test` or are unknown, by node id. */
  #membersWithout(test: (engines: readonly string[]) => boolean): MemberInfo[] {
    return this.#node.replica.raft.membership.members
      .filter(({ replica }) => !test(this.#enginesOf(replica) ?? []))
      .sort((a, b) => a.node - b.node);
  }

  #describe(members: readonly MemberInfo[], fault: string): string {
    return members
      .map(
        ({ replica, node }) =>
          `node ${node} ${this.#enginesOf(replica) ? fault : 'is unreachable'}`,
      )
      .join(', ');
  }

  #enginesOf(replica: number): readonly string[] | undefined {
    const { self, options, peers, sleepers } = this.#node;
    if (replica === self) return engineNames(options);
    const hello = peers.connected(replica)?.peer.hello ?? sleepers.helloOf(replica);
    return hello && enginesOf(hello);
  }
}
