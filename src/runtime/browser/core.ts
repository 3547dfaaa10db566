/** What is below the client protocol of a node in a page or worker: a member of a cluster, or who follows one. */
import type { Engine } from '../../../wasm/engine.ts';
import type { NodeService } from '../../node/contract.ts';
import type { OpenThreads } from '../../node/reads/thread-pool.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { ResolvedBrowserConfig } from './config.ts';
import type { TabLinks } from './links/tab-links.ts';
import type { OpenedStorage } from './storage/contract.ts';

export interface CoreParts {
  readonly config: ResolvedBrowserConfig;
  readonly platform: Platform;
  readonly logger: Logger;
  readonly engine: Engine;
  readonly openThreads: OpenThreads | undefined;
  readonly storage: OpenedStorage;
  /** Closed by the caller. */
  readonly tabs: TabLinks;
}

export interface Core {
  readonly service: NodeService;
  /** Called before the service shuts down. */
  stopListening(): void;
  /** Called after the service has shut down. */
  close(): void;
}

/** Throws `CONFIG_INVALID`, `CORRUPT` or `STORAGE_FAILED`. */
export type OpenCore = (parts: CoreParts) => Core;
