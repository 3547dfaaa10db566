/**
 * Configuration reload. The new configuration is validated in full first, so an invalid one changes
 * nothing.
 */

import { createOriginPolicy, type OriginPolicy } from '../../api/access/origins.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { applyReload, type Reloaded } from '../../config/reload.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { Metric } from '../../node/contract.ts';
import { sample } from '../../node/metrics/monitor.ts';
import type { RotatingTransport } from '../../transport/link-transport.ts';
import { asQuorliteError } from '../../util/error.ts';
import type { ServerDriver } from './driver.ts';
import { resolverFor } from './environment.ts';
import type { ProcessLog } from './process-log.ts';

export class Reloader {
  /** Updated in place when `origins` changes. */
  readonly originPolicy: OriginPolicy;
  /** Called when the running configuration has been updated in place. */
  applied: (() => void) | undefined;
  /** The transport that was opened last. An observer has none. */
  transport: RotatingTransport | undefined;
  /** Supplies the configuration for `reload` without an argument. */
  read: (() => NodeConfig | Promise<NodeConfig>) | undefined;
  readonly #running: ResolvedConfig;
  readonly #log: ProcessLog;
  readonly #certificates: ServerDriver['certificates'];
  readonly #resolve: (config: NodeConfig) => ResolvedConfig;
  #warnings: readonly string[];
  #given: NodeConfig;
  #failed = false;
  #restartKeys = 0;

  constructor(
    given: NodeConfig,
    running: ResolvedConfig,
    log: ProcessLog,
    certificates: ServerDriver['certificates'],
  ) {
    this.#certificates = certificates;
    this.#given = given;
    this.#resolve = resolverFor(given);
    this.#warnings = running.warnings;
    // The CLI passes its own logger in place of the log settings.
    this.#running = Object.assign(running, log.settings);
    this.#log = log;
    this.originPolicy = policyOf(running, running.origins);
  }

  /** Rejects with `CONFIG_INVALID`. */
  async reload(config?: NodeConfig): Promise<Reloaded> {
    try {
      const reloaded = this.#apply(config ?? (await this.read?.()) ?? this.#given);
      this.#report(reloaded);
      await this.#certificates?.reload();
      return reloaded;
    } catch (thrown) {
      const error = asQuorliteError(thrown, 'not-applied');
      this.#failed = true;
      this.#log.error('configuration not reloaded', { error: error.message, hint: error.hint });
      throw error;
    }
  }

  #apply(config: NodeConfig): Reloaded {
    const next = this.#resolve(config);
    const policy = policyOf(this.#running, next.origins);
    const reloaded = applyReload(this.#running, next);
    Object.assign(this.originPolicy, policy);
    this.applied?.();
    this.transport?.setSecrets(this.#running.secretRaft, this.#running.secretRaftAlternate);
    // The new log level may hide them.
    for (const warning of next.warnings)
      if (!this.#warnings.includes(warning)) this.#log.warn(warning);
    this.#warnings = next.warnings;
    this.#log.configure(next);
    this.#given = config;
    return reloaded;
  }

  #report({ applied, needRestart }: Reloaded): void {
    this.#failed = false;
    this.#restartKeys = needRestart.length;
    this.#log.info('configuration reloaded', { applied: applied.join(',') });
    if (needRestart.length > 0)
      this.#log.warn('changed keys need a restart', { keys: needRestart.join(',') });
  }

  metrics(): Metric[] {
    const expiresAt = this.#certificates?.expiresAt;
    return [
      ...(expiresAt
        ? [
            sample(
              'quorlite_tls_certificate_expiry_seconds',
              'Time until the TLS certificate expires',
              (expiresAt - Date.now()) / 1000,
            ),
          ]
        : []),
      sample(
        'quorlite_config_reload_ok',
        '0 if the last configuration reload failed, otherwise 1',
        Number(!this.#failed),
      ),
      sample(
        'quorlite_config_restart_keys',
        'Changed configuration keys that need a restart to take effect',
        this.#restartKeys,
      ),
    ];
  }
}

function policyOf(
  { advertise, secretApi, isProtectedByApplication }: ResolvedConfig,
  origins: readonly string[],
): OriginPolicy {
  return createOriginPolicy({
    origins,
    url: advertise || 'http://127.0.0.1',
    authenticated: secretApi !== null,
    isProtectedByApplication,
  });
}
