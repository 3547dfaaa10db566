/** A complete, checked configuration, and what it is made from. */

import type { Engine } from '../../wasm/engine.ts';
import type { SyncMode } from '../storage/contract.ts';
import type { Logger, LogLevel } from '../telemetry/logger.ts';
import type { Tracing } from '../telemetry/tracing/contract.ts';
import type { HostPort } from './address.ts';
import type { ResolvedBackup } from './backup-config.ts';
import type { ConsoleFiles } from './console-files.ts';
import type { JwtConfig, ResolvedJwt } from './jwt-config.ts';
import type { NodeLimits } from './limits.ts';
import type { Origins } from './problem.ts';
import type { ResolvedTls } from './tls-config.ts';

/** One member of `nodes`. */
export interface ConfiguredNode {
  readonly id: number;
  /** Without a trailing slash. */
  readonly url: string;
}

/** What an observer follows, and how. */
export interface ObserveConfig {
  /** At least one, without trailing slashes. */
  readonly urls: readonly string[];
  /** Entries are gathered for so long before they wake it; 0: it never sleeps. */
  readonly wakeMs: number;
}

/** Everything decided. */
export interface ResolvedConfig {
  /** 0 for an observer, which has no number. */
  readonly id: number;
  /** Ascending by id; at least this node itself, unless it joins by `advertise`. */
  readonly nodes: readonly ConfiguredNode[];
  /** Null: no socket. */
  readonly listen: HostPort | null;
  /** Null: the same port as `listen`. */
  readonly listenRaft: HostPort | null;
  /** URL that others use, without a trailing slash; '' when nobody can dial this node. */
  readonly advertise: string;
  readonly dataDir: string;
  readonly storage: 'file' | 'memory';
  readonly sync: SyncMode;
  readonly engine: 'sqlite' | 'sqljs' | Engine;
  /** The secrets themselves, or null. */
  readonly secretRaft: string | null;
  readonly secretApi: string | null;
  /** Absent: plain ports, and the runtime's own authorities for `https:`. */
  readonly tls?: ResolvedTls | undefined;
  readonly jwt: ResolvedJwt | null;
  readonly audit: 'off' | 'admin' | 'writes' | 'all';
  readonly auditValues: boolean;
  readonly role: 'voter' | 'learner';
  /** What an observer follows; null for a member. */
  readonly observe: ObserveConfig | null;
  /** What an observer shows to the cluster, or null. */
  readonly token: string | null;
  /** 0: a learner in a Durable Object never sleeps. */
  readonly wakeMs: number;
  readonly origins: readonly string[];
  /** True: where the runtime has its files. */
  readonly console: boolean | ConsoleFiles;
  readonly expectExisting: boolean;
  /** Whether a member whose data is damaged sets it aside and joins anew. */
  readonly autoHeal: boolean;
  /** Numbers that suffice for founding; null: all. */
  readonly foundWith: readonly number[] | null;
  readonly featureLevel: number;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly checkpoint: { readonly bytes: number; readonly ms: number };
  /** Null: no backups. */
  readonly backup: ResolvedBackup | null;
  readonly limits: NodeLimits;
  readonly log: LogLevel | Logger;
  /** Null: the runtime decides. */
  readonly logFormat: 'json' | 'pretty' | null;
  readonly tracing: Tracing | string | null;
  readonly logStatements: boolean;
  readonly slowQueryMs: number;
  /** Sentences about settings that work and are probably not meant. */
  readonly warnings: readonly string[];
}

/** What the runtime tells of its surroundings. */
export interface ResolveContext {
  /** Where each value came from, for messages. */
  readonly origins?: Origins | undefined;
  /** For `id: 'hostname'`. */
  hostname?(): string;
  /** Turns `file:PATH` and `env:NAME` into the secret; without it these two forms are refused. */
  readSecret?(reference: string, key: string): string;
  /** Checks `backup`; without it that key is refused. */
  resolveBackup?(given: unknown, context: ResolveContext): ResolvedBackup;
  /** The same for `jwt`. */
  resolveJwt?(given: JwtConfig, context: ResolveContext): ResolvedJwt;
  /** Where a node without `nodes` and `listen` listens; default: nowhere. */
  readonly defaultListen?: HostPort | undefined;
}
