/** The configuration of a node: the same names in code, TOML, environment and flags. */

import type { Engine, ReadFunctions } from '../../wasm/engine.ts';
import type { Logger, LogLevel } from '../platform/logger.ts';
import type { Tracing } from '../tracing/contract.ts';
import type { TokenFunction } from '../wire/access/token-format.ts';
import type { BackupConfig } from './backup-config.ts';
import type { ConsoleFiles } from './console-files.ts';
import type { JwtConfig } from './jwt-config.ts';
import type { TlsConfig } from './tls-config.ts';

/** A SQL engine: a name, an engine object, or the path (in a browser, the URL) of another official `sqlite3.wasm`. */
export type EngineSource = 'sqlite' | 'sqljs' | `${string}.wasm` | Engine;

/**
 * Configuration of a node. Every key is optional, and has the same name in a TOML file. Invalid values are rejected
 * with `CONFIG_INVALID`.
 *
 * @example
 * const node = await startNode({
 *   id: 1,
 *   nodes: { 1: 'http://127.0.0.1:4001', 2: 'http://127.0.0.1:4002', 3: 'http://127.0.0.1:4003' },
 *   dataDir: './data/node-1',
 * });
 */
export interface NodeConfig {
  /**
   * ID of this node in `nodes`; required if `nodes` lists more than one. `'hostname'` uses the number that ends the
   * host name plus 1, as in a Kubernetes StatefulSet.
   */
  readonly id?: number | 'hostname' | undefined;
  /** The URL of every configured member, by node ID. Default: a cluster of only this node. */
  readonly nodes?: { readonly [id: number]: string } | undefined;
  /**
   * Address to listen on as `host:port`, or `false` to open no port. With `nodes`, the default is the node's own
   * address if that is a loopback address, and otherwise `127.0.0.1:4001`. Without `nodes`, `startNode` opens no port.
   * Any address other than loopback requires `secretRaft` and `secretApi`.
   */
  readonly listen?: string | false | undefined;
  /** Separate `host:port` for connections from other nodes. Default: they use the `listen` port. */
  readonly listenRaft?: string | undefined;
  /** URL at which other nodes and clients reach this node. Default: its URL in `nodes`. */
  readonly advertise?: string | undefined;
  /** Data directory, which holds the Raft log and the checkpoints. Default: `./data/node-<id>`. */
  readonly dataDir?: string | undefined;
  /**
   * Where data is stored. Default: `'file'`. `'memory'` loses all data on exit and is for tests and demos; do not rely
   * on such a node as a voter.
   */
  readonly storage?: 'file' | 'memory' | undefined;
  /**
   * When the log is synced to disk: before a write is acknowledged (`'durable'`, the default), periodically (such as
   * `'interval:200ms'`), or when the operating system decides (`'os'`). The last two can lose acknowledged writes if a
   * majority of nodes loses power at the same time.
   */
  readonly sync?: 'durable' | 'os' | `interval:${number}ms` | undefined;
  /**
   * The SQL engine of a new cluster, which must be the same on all its nodes. A running cluster upgrades to it once it is
   * a newer build of the cluster's engine on every member. Default: `'sqlite'`.
   */
  readonly engine?: EngineSource | undefined;
  /** Other engines that the node can run: the one that the cluster will switch to, or the one that wrote older data. */
  readonly extraEngines?: readonly EngineSource[] | undefined;
  /**
   * Shared secret with which nodes authenticate each other, of at least 16 characters. `file:PATH` and `env:NAME` read
   * it from a file or an environment variable. A node with `secretApi` accepts other nodes only if this is set.
   * Default: `QUORLITE_SECRET_RAFT`.
   */
  readonly secretRaft?: string | undefined;
  /** A second secret that other nodes may use, for rotating `secretRaft` without downtime. Same format as `secretRaft`. */
  readonly secretRaftAlternate?: string | undefined;
  /**
   * API secret, which grants full admin access. Setting it makes clients authenticate. Same format as `secretRaft`.
   * A node needs it to be mounted in your server, or to have a URL that is not loopback. `'none'` states that your
   * application or proxy authorizes every request instead. Default: `QUORLITE_SECRET_API`.
   */
  readonly secretApi?: string | undefined;
  /** A second API secret with the same rights, for rotating `secretApi` without downtime. Same format as `secretRaft`. */
  readonly secretApiAlternate?: string | undefined;
  /**
   * Key that encrypts and authenticates everything that this node stores: 64 hex digits, as printed by
   * `quorlite keygen`. On servers, `file:PATH` and `env:NAME` read it from a file or an environment variable. Each node
   * can have its own key. `'none'` with `previousEncryptionKeys` turns encryption off. Default: on servers,
   * `QUORLITE_ENCRYPTION_KEY`; otherwise no encryption. An explicit `undefined` without that variable is refused.
   *
   * @example
   * const node = await startNode({ encryptionKey: 'env:DATABASE_KEY' });
   */
  readonly encryptionKey?: string | undefined;
  /**
   * Keys that only decrypt older data, while the key is rotated or encryption is turned off. Requires `encryptionKey`.
   * Default: on servers, `QUORLITE_PREVIOUS_ENCRYPTION_KEYS`.
   */
  readonly previousEncryptionKeys?: readonly string[] | undefined;
  /** Role of this member. A learner replicates the log but does not vote. Default: `'voter'`. */
  readonly role?: 'voter' | 'learner' | undefined;
  /**
   * Runs this node as an observer (read replica) of the cluster at these URLs. An observer serves reads locally and
   * forwards other requests. It is not a member: it has no ID, no `secretRaft` and no vote.
   */
  readonly observe?: readonly string[] | undefined;
  /** Token or API secret with which an observer authenticates to the cluster. In code, a function renews short-lived tokens. */
  readonly token?: string | TokenFunction | undefined;
  /**
   * Durable Objects only: an idle learner hibernates, and the leader wakes it for new log entries at most once in this
   * many milliseconds. Default: 60000; 0 disables hibernation. An observer hibernates only if this is set.
   */
  readonly wakeMs?: number | undefined;
  /**
   * Durable Objects only: the platform's CPU limit in milliseconds, the same as `limits.cpu_ms` in the Wrangler
   * configuration. Writes that might exceed it fail with `SQL_TIMEOUT`. Default: 30000; 0 for a self-hosted workerd,
   * which has no limit.
   */
  readonly cpuMs?: number | undefined;
  /** Browser origins that may call the API (CORS), such as `https://app.example.com`, or `*` for any. */
  readonly origins?: readonly string[] | undefined;
  /**
   * Whether to serve the web console at `/`. Default: `true` on Node.js, Deno and Bun. In a Worker, pass
   * `consoleFiles` from `quorlite/console`.
   */
  readonly console?: boolean | ConsoleFiles | undefined;
  /** Never bootstrap a cluster; wait for an existing one. Default: `false`. */
  readonly expectExisting?: boolean | undefined;
  /**
   * What a member on Node.js, Deno or Bun does when its data is corrupt. With `true` (the default) it moves the data
   * aside and rejoins as a new replica, if the other nodes form a majority without it. With `false` it stops.
   */
  readonly autoHeal?: boolean | undefined;
  /**
   * Bootstraps the cluster with only these node IDs instead of waiting for all of `nodes`. This risks split brain: the
   * other nodes could bootstrap a second cluster. The command-line flag is `--bootstrap-with`.
   */
  readonly foundWith?: readonly number[] | undefined;
  /**
   * Highest feature level the cluster may enable, at least 7. A lower level keeps a downgrade to the previous release possible.
   * Default: the highest level of this release.
   */
  readonly featureLevel?: number | undefined;
  /**
   * This node's priority as leader, from 0 to 100. The leader transfers leadership to a voter with a higher priority once
   * that voter has been healthy for ten election timeouts. Default: 0.
   */
  readonly leaderPriority?: number | undefined;
  /**
   * Whether this node holds a read lease while it serves reads, if the cluster setting `readLeaseMs` is above 0. Writes
   * wait for every holder, so turn it off on a distant node. Default: true.
   */
  readonly readLeases?: boolean | undefined;
  /** Interval between the leader's heartbeats, in milliseconds. Default: 150. */
  readonly heartbeatMs?: number | undefined;
  /**
   * Election timeout in milliseconds, randomized between this value and twice this value. Must be at least three times
   * `heartbeatMs`. On a slow link it grows to four round trips. Default: 1000.
   */
  readonly electionMs?: number | undefined;
  /** Log growth (`bytes`, default 8 MiB) and elapsed time (`ms`, default 60000) that trigger a checkpoint. */
  readonly checkpoint?: { readonly bytes?: number; readonly ms?: number } | undefined;
  /**
   * TLS on Node.js, Deno and Bun: `'auto'` for certificates from the cluster's own certificate authority, options with
   * your own certificates, or the fingerprint (`sha256:…`) that an observer pins.
   */
  readonly tls?: string | TlsConfig | undefined;
  /** Identity provider whose JWTs the node accepts. Requires `secretApi`. In a Worker, also import `quorlite/jwt`. */
  readonly jwt?: JwtConfig | undefined;
  /** Which requests to record in the audit log. Default: `'off'`. */
  readonly audit?: 'off' | 'admin' | 'writes' | 'all' | undefined;
  /** Whether the audit log includes SQL parameters and literals. Default: `false`. */
  readonly auditValues?: boolean | undefined;
  /**
   * Backup destination and options; use the same on every voter. A string is short for `{ to }`. In a Worker, also
   * import `quorlite/backup`.
   */
  readonly backup?: string | BackupConfig | undefined;
  /** Node limits by name, such as `{ maxConnections: 500 }`. See docs/reference/configuration.md for the list. */
  readonly limits?: { readonly [name: string]: number } | undefined;
  /** Log level, or a custom logger. Default: `'info'`. */
  readonly log?: LogLevel | Logger | undefined;
  /** Format of the built-in logger. Default: `'pretty'` on a terminal, otherwise `'json'`. */
  readonly logFormat?: 'json' | 'pretty' | undefined;
  /**
   * Tracing integration from `quorlite/tracing`. For `quorlite serve`, the path of a module that exports it as
   * `tracing`. Not available in browsers.
   */
  readonly tracing?: Tracing | string | undefined;
  /**
   * JavaScript functions that reads on this node can call from SQL, by name. Writes, interactive transactions and the
   * schema cannot use them, because every replica repeats those. It has no flag or environment variable.
   *
   * @example
   * const node = await startNode({ functions: { shout: (text: string) => `${text}!` } });
   * await node.client.query("SELECT shout('hello') AS greeting");
   */
  readonly functions?: ReadFunctions | undefined;
  /** Whether to log every SQL statement. Default: `false`. */
  readonly logStatements?: boolean | undefined;
  /** Threshold of the slow query log, in milliseconds. Default: 1000. */
  readonly slowQueryMs?: number | undefined;
}
