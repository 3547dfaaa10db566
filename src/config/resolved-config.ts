/** Types of a validated configuration. */

import type { ReadFunctions } from '../../wasm/engine.ts';
import type { Logger, LogLevel } from '../platform/logger.ts';
import type { SyncMode } from '../storage/contract.ts';
import type { Tracing } from '../tracing/contract.ts';
import type { TokenFunction } from '../wire/access/token-format.ts';
import type { HostPort } from './address.ts';
import type { ResolvedBackup } from './backup-config.ts';
import type { Origins } from './config-error.ts';
import type { ConsoleFiles } from './console-files.ts';
import type { EncryptionKeys } from './encryption.ts';
import type { JwtConfig, ResolvedJwt } from './jwt-config.ts';
import type { NodeLimits } from './limits.ts';
import type { EngineSource } from './node-config.ts';
import type { ResolvedTls } from './tls-config.ts';

export interface ConfiguredNode {
  readonly id: number;
  /** Without a trailing slash. */
  readonly url: string;
}

export interface ObserveConfig {
  /** At least one, without trailing slashes. */
  readonly urls: readonly string[];
  /** Minimum interval between wake-ups for new entries; 0 disables hibernation. */
  readonly wakeMs: number;
}

/** A complete configuration, with defaults. */
export interface ResolvedConfig extends EncryptionKeys {
  /** 0 for an observer. */
  readonly id: number;
  /** Ascending by id. Includes this node, unless it joins by `advertise`. */
  readonly nodes: readonly ConfiguredNode[];
  /** Null if the node opens no port. */
  readonly listen: HostPort | null;
  /** Null if peers use the `listen` port. */
  readonly listenRaft: HostPort | null;
  /** Without a trailing slash; '' if this node cannot be dialled. */
  readonly advertise: string;
  readonly dataDir: string;
  readonly storage: 'file' | 'memory';
  readonly sync: SyncMode;
  readonly engine: EngineSource;
  readonly extraEngines: readonly EngineSource[];
  /** The secrets, with `file:` and `env:` references resolved. */
  readonly secretRaft: string | null;
  readonly secretRaftAlternate: string | null;
  readonly secretApi: string | null;
  readonly secretApiAlternate: string | null;
  /** Whether `secretApi` is `'none'`: the application or a proxy authorizes every request. */
  readonly isProtectedByApplication: boolean;
  /** If absent, listeners are unencrypted, and `https:` URLs use the runtime's default CAs. */
  readonly tls?: ResolvedTls | undefined;
  readonly jwt: ResolvedJwt | null;
  readonly audit: 'off' | 'admin' | 'writes' | 'all';
  readonly auditValues: boolean;
  readonly role: 'voter' | 'learner';
  /** Null for a member. */
  readonly observe: ObserveConfig | null;
  /** The token with which an observer authenticates. */
  readonly token: string | TokenFunction | null;
  /** 0 disables hibernation of a learner in a Durable Object. */
  readonly wakeMs: number;
  /** The CPU limit of a Durable Object; 0 for none. */
  readonly cpuMs: number;
  readonly origins: readonly string[];
  /** `true` uses the runtime's own copy of the files. */
  readonly console: boolean | ConsoleFiles;
  readonly expectExisting: boolean;
  readonly autoHeal: boolean;
  /** The node ids that suffice for the bootstrap; null if all are needed. */
  readonly foundWith: readonly number[] | null;
  readonly featureLevel: number;
  readonly leaderPriority: number;
  readonly readLeases: boolean;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly checkpoint: { readonly bytes: number; readonly ms: number };
  readonly backup: ResolvedBackup | null;
  readonly limits: NodeLimits;
  readonly log: LogLevel | Logger;
  /** Null lets the runtime choose. */
  readonly logFormat: 'json' | 'pretty' | null;
  readonly tracing: Tracing | string | null;
  /** Undefined if there are none. */
  readonly functions?: ReadFunctions | undefined;
  readonly logStatements: boolean;
  readonly slowQueryMs: number;
  /** Messages about settings that are valid but probably unintended. */
  readonly warnings: readonly string[];
}

/** Runtime-specific inputs for resolving a configuration. */
export interface ResolveContext {
  /** Where each value came from, for messages. */
  readonly origins?: Origins | undefined;
  /** For `id: 'hostname'`. */
  hostname?(): string;
  /** Resolves `file:PATH` and `env:NAME`. If absent, these forms are rejected. */
  readSecret?(reference: string, key: string): string;
  /** If absent, the `backup` key is rejected. */
  resolveBackup?(given: unknown, context: ResolveContext): ResolvedBackup;
  /** If absent, the `jwt` key is rejected. */
  resolveJwt?(given: JwtConfig, context: ResolveContext): ResolvedJwt;
  /** The address of a node that has neither `nodes` nor `listen`. Default: no port. */
  readonly defaultListen?: HostPort | undefined;
}
