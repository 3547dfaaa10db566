/**
 * Gets a new node into a cluster: it bootstraps one with its peers or asks a member to join, and
 * then asks for promotion.
 */
import { LARGE_PAGE_COUNT } from '../../state-machine/settings/settings.ts';
import type { Hello, Peer } from '../../transport/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import { BatchBuilder, SEED_BYTES } from '../../wire/command.ts';
import { type Entry, EntryKind, type LogIndex, makeEntry, stampEntry } from '../../wire/entry.ts';
import { encodeLevelChange, LEVEL_FLOOR } from '../../wire/feature-level.ts';
import type { MemberInfo } from '../../wire/membership.ts';
import { encodeMembershipEntry } from '../../wire/membership-encoding.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { Node } from '../node.ts';
import { ownHello } from '../peers/hello.ts';
import { formatId } from '../reports/format-id.ts';
import type { BackupCheck } from './backup-check.ts';
import { Bootstrap, type Promised } from './bootstrap.ts';
import { lowestCpuMs } from './cpu-limit.ts';
import { bootstrapSettings } from './engine-memory.ts';
import { commonLevel, ownLevels } from './feature-levels.ts';

/**
 * Timeout of a join request, after which it is repeated. It doubles up to `ASK_MAX_MS`, because
 * catching up takes time. The leader merges duplicate requests.
 */
const ASK_MS = 1000;
const ASK_MAX_MS = 8000;
/** So many timeouts in a row are normal before a leader first sends something. */
const QUIET_TIMEOUTS = 2;

export class Joining {
  readonly #node: Node;
  readonly #bootstrap: Bootstrap;
  #asking = false;
  /** The reason why the cluster rejects this node, or ''. */
  #rejection = '';
  /** The member that was asked last knew no leader. */
  #isLeaderless = false;
  /** Consecutive requests that timed out. */
  #timeouts = 0;
  /** Requests that failed for any reason. */
  #failures = 0;
  /** The first entries are being written to the log. */
  #writing = false;

  constructor(node: Node) {
    this.#node = node;
    this.#bootstrap = new Bootstrap(
      node,
      () => this.#askAnyone(),
      (cluster, members) => this.#writeFirstEntries(cluster, members),
    );
  }

  get backupCheck(): BackupCheck {
    return this.#bootstrap.backupCheck;
  }

  /** The error for all requests while the backup store forbids a bootstrap; otherwise null. */
  get refusal(): QuorliteError | null {
    return this.#node.pristine ? this.#bootstrap.refusal : null;
  }

  step(): void {
    const node = this.#node;
    if (node.pristine) this.#bootstrap.step();
    else if (this.#wantsPromotion()) this.#askAnyone();
  }

  waiting(): string {
    const what = this.#bootstrap.waiting();
    const leaderless = this.#isLeaderless
      ? 'that cluster had no leader when last asked: run quorlite doctor with the URLs of all nodes'
      : '';
    return [what, this.#rejection, leaderless].filter(Boolean).join('; ');
  }

  /** Stores a bootstrap promise. Returns false if that failed. */
  promise(promised: Promised): boolean {
    return this.#bootstrap.promise(promised);
  }

  #wantsPromotion(): boolean {
    const { replica, options, self } = this.#node;
    const { learners, outgoing, barred } = replica.raft.membership;
    if (options.role !== 'voter' || outgoing.length > 0) return false;
    return learners.includes(self) && !barred?.includes(options.node);
  }

  /**
   * Writes the first entries. Applying them makes this node a voter, which may then campaign (rule
   * E6).
   */
  #writeFirstEntries(cluster: number, members: readonly MemberInfo[]): void {
    const node = this.#node;
    const { replica } = node;
    if (this.#writing || !node.pristine || replica.raft.lastIndex > 0) return;
    const { storage, logger, platform } = node.options;
    const entries = this.#firstEntries(members);
    const hardState = { term: 1, vote: 0, commit: entries.length };
    logger.info('bootstrapping cluster', { cluster: formatId(cluster), members: members.length });
    if (!node.storedIdentity.save({ ...node.identity, cluster })) return;
    this.#writing = true;
    const write = { token: 0, hardState, entries, mustSync: true };
    storage.log.append(write, (error) => {
      if (error) {
        replica.fail(error);
        return;
      }
      replica.restart({ ...replica.start, hardState, entries, recovering: false });
      if (node.recovering) node.recovered();
      node.watchers.until(
        () => !node.pristine || undefined,
        () => platform.timers.soon(() => replica.withRaft((raft) => raft.campaign())),
      );
    });
  }

  /**
   * The membership, the highest feature level that all members support, and any non-default
   * settings. They are written atomically.
   */
  #firstEntries(members: readonly MemberInfo[]): Entry[] {
    const { peers, self } = this.#node;
    const own = ownHello(this.#node);
    const hellos = members.map(({ replica }) =>
      replica === self ? own : peers.connected(replica)?.peer.hello,
    );
    const payload = encodeMembershipEntry({ type: 'found', members });
    const level = commonLevel(hellos.map((hello) => hello?.levels ?? [1, LEVEL_FLOOR]));
    const onServers = hellos.every((hello) => hello?.server);
    const change = encodeLevelChange({ level, isBootstrap: true, onServers });
    const entries = [
      makeEntry(1, 1, EntryKind.membership, payload),
      makeEntry(1, 2, EntryKind.level, change),
    ];
    const settings = this.#firstSettings(hellos, entries.length + 1);
    return settings === null ? entries : [...entries, settings];
  }

  #firstSettings(hellos: readonly (Hello | undefined)[], index: LogIndex): Entry | null {
    const { options } = this.#node;
    const bounds = hellos.map((hello) => hello?.engineBytes);
    const cpuMs = lowestCpuMs(hellos.map((hello) => hello?.cpuMs));
    const patch = {
      ...(cpuMs > 0 && { cpuMs }),
      ...bootstrapSettings(bounds.map((bytes) => bytes ?? 0)),
      ...(hellos.every((hello) => hello?.large) && { maxPageCount: LARGE_PAGE_COUNT }),
    };
    if (Object.keys(patch).length === 0) return null;
    const builder = new BatchBuilder();
    builder.begin(0, 0, 0);
    writeOperation(builder.writer, { op: 'settings', patch });
    builder.end();
    const { clock, entropy } = options.platform;
    const seed = new Uint8Array(SEED_BYTES);
    entropy.fill(seed);
    const record = builder.finish(Math.floor(clock.wallMs()), 0, seed);
    return stampEntry(record, 1, index, EntryKind.commands, 0);
  }

  /**
   * Rotates through the members of one cluster, because one may have been removed or be cut off
   * from the leader.
   */
  #askAnyone(): void {
    const known = this.#node.peers.all().filter(({ hello }) => !hello.pristine);
    const members = known.filter(({ hello }) => hello.cluster === known[0]!.hello.cluster);
    const member = members[this.#failures % members.length];
    if (member) this.#ask(member);
  }

  #ask({ hello }: Peer): void {
    if (this.#asking) return;
    this.#asking = true;
    const node = this.#node;
    const { url, role, logger } = node.options;
    node.joinedCluster = hello.cluster;
    const member = { replica: node.self, node: node.options.node, url };
    const request = {
      op: 'join',
      member,
      voter: role === 'voter',
      levels: ownLevels(node),
      cpuMs: node.options.cpuMs,
    } as const;
    node.requests.ask(hello.replica, request, this.#timeoutMs(), (error) => {
      this.#rejection = error?.code === 'NOT_READY' ? error.message : '';
      this.#isLeaderless = error?.code === 'NOT_LEADER';
      // Only an operator can lift a refusal, by inviting the node, so retry slowly.
      if (this.#rejection === '') this.#asking = false;
      else node.options.platform.timers.after(ASK_MAX_MS, () => (this.#asking = false));
      this.#timeouts = error?.code === 'TIMEOUT' ? this.#timeouts + 1 : 0;
      if (!error) return;
      this.#failures++;
      // The leader responds only when the node has caught up, which may take many timeouts.
      const isUnderWay = node.replica.raft.leader !== 0 || this.#timeouts <= QUIET_TIMEOUTS;
      if (error.code === 'TIMEOUT' && isUnderWay) return;
      logger.info('not joined yet', { code: error.code, reason: error.message });
    });
  }

  /** The request timeout, with jitter so that nodes that start together do not stay in step. */
  #timeoutMs(): number {
    const draw = new Uint8Array(1);
    this.#node.options.platform.entropy.fill(draw);
    const ms = backoff([ASK_MS, ASK_MAX_MS], this.#timeouts + 1);
    return ms * (0.75 + draw[0]! / 512);
  }
}
