/** The configuration of a node: the same names in code, TOML, environment and flags. */

import type { Engine } from '../../wasm/engine.ts';
import type { Logger, LogLevel } from '../telemetry/logger.ts';
import type { Tracing } from '../telemetry/tracing/contract.ts';
import type { BackupConfig } from './backup-config.ts';
import type { ConsoleFiles } from './console-files.ts';
import type { JwtConfig } from './jwt-config.ts';
import type { TlsConfig } from './tls-config.ts';

/** What a user writes; everything is optional. */
export interface NodeConfig {
  /** This node's number in `nodes`, or `'hostname'`: the ordinal at the end of the host name plus 1. */
  readonly id?: number | 'hostname' | undefined;
  /** Every configured member: number → URL of its single port. */
  readonly nodes?: { readonly [id: number]: string } | undefined;
  /** `host:port`, or false for no socket (the default in code without `nodes`). */
  readonly listen?: string | false | undefined;
  readonly listenRaft?: string | undefined;
  readonly advertise?: string | undefined;
  readonly dataDir?: string | undefined;
  /** `'memory'` keeps everything in memory (tests, demos; such a node must not be a voter that matters). */
  readonly storage?: 'file' | 'memory' | undefined;
  readonly sync?: 'durable' | 'os' | `interval:${number}ms` | undefined;
  readonly engine?: 'sqlite' | 'sqljs' | Engine | undefined;
  /** At least 16 characters; `file:PATH` and `env:NAME` are resolved by the runtime. */
  readonly secretRaft?: string | undefined;
  readonly secretApi?: string | undefined;
  readonly role?: 'voter' | 'learner' | undefined;
  /**
   * URLs of a cluster that this node follows from outside, as an observer: it reads locally, sends the rest there, and
   * has no number, no secret of the cluster and no vote.
   */
  readonly observe?: readonly string[] | undefined;
  /** What an observer shows to the cluster: the API secret or a token. */
  readonly token?: string | undefined;
  /**
   * A learner in a Durable Object that nobody asks sleeps, and the leader wakes it for what is new at most this often,
   * milliseconds; 0: it never sleeps. An observer sleeps when this is given. Of no meaning elsewhere.
   */
  readonly wakeMs?: number | undefined;
  readonly origins?: readonly string[] | undefined;
  /**
   * The console at `/`: served where its files are found (Node, Deno, Bun), unless this is false. A Worker has no
   * files: `import { consoleFiles } from 'quorlite/console'`.
   */
  readonly console?: boolean | ConsoleFiles | undefined;
  readonly expectExisting?: boolean | undefined;
  /**
   * What a member on Node, Deno or Bun does when its data is damaged: true (the default) sets it aside and joins as a new
   * replica, provided that the others are a majority without it; false stops it.
   */
  readonly autoHeal?: boolean | undefined;
  readonly foundWith?: readonly number[] | undefined;
  /** The cluster shall not go beyond this feature level: older releases that know no higher one can come back then. */
  readonly featureLevel?: number | undefined;
  readonly heartbeatMs?: number | undefined;
  readonly electionMs?: number | undefined;
  readonly checkpoint?: { readonly bytes?: number; readonly ms?: number } | undefined;
  /** Encryption on Node, Deno and Bun: `'auto'`, certificates of your own, or the fingerprint that an observer pins. */
  readonly tls?: string | TlsConfig | undefined;
  /** An identity provider whose JWTs are accepted. In a Worker: `quorlite/jwt`. */
  readonly jwt?: JwtConfig | undefined;
  /** What is logged with who did it; default `off`. */
  readonly audit?: 'off' | 'admin' | 'writes' | 'all' | undefined;
  /** The audit has parameters and literals. */
  readonly auditValues?: boolean | undefined;
  /** Where and how the cluster is backed up, the same on every voter; a text is `to`. In a Worker: `quorlite/backup`. */
  readonly backup?: string | BackupConfig | undefined;
  readonly limits?: { readonly [name: string]: number } | undefined;
  readonly log?: LogLevel | Logger | undefined;
  /** How the runtime's own logger writes: `'pretty'` on a terminal, else `'json'`, unless said here. */
  readonly logFormat?: 'json' | 'pretty' | undefined;
  /** From `quorlite/tracing`; for `quorlite serve`, the path of a module that exports it as `tracing`. Not in pages. */
  readonly tracing?: Tracing | string | undefined;
  readonly logStatements?: boolean | undefined;
  readonly slowQueryMs?: number | undefined;
}
