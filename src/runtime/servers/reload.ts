/** How a running node takes a new configuration: all of it is checked first, and a wrong one changes nothing. */

import { createOriginPolicy, type OriginPolicy } from '../../api/access/origins.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { type Reloaded, takeOver } from '../../config/reloadable.ts';
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import type { Metric } from '../../node/contract.ts';
import { sample } from '../../telemetry/monitor.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { resolveNodeConfig } from './config.ts';
import type { ServerDriver } from './driver.ts';
import type { ProcessLog } from './process-log.ts';

/** The configuration of one running node. */
export class Reloader {
  /** Follows `origins`. */
  readonly originPolicy: OriginPolicy;
  /** Where a reload that brings no configuration finds one. */
  read: (() => NodeConfig | Promise<NodeConfig>) | undefined;
  readonly #running: ResolvedConfig;
  readonly #log: ProcessLog;
  readonly #certificates: ServerDriver['certificates'];
  #given: NodeConfig;
  #failed = false;
  #waiting = 0;

  constructor(
    given: NodeConfig,
    running: ResolvedConfig,
    log: ProcessLog,
    certificates: ServerDriver['certificates'],
  ) {
    this.#certificates = certificates;
    this.#given = given;
    // The command line gives its own log in the place of these.
    this.#running = Object.assign(running, log.settings);
    this.#log = log;
    this.originPolicy = policyOf(running, running.origins);
  }

  /** Rejects with `CONFIG_INVALID`. */
  async reload(config?: NodeConfig): Promise<Reloaded> {
    try {
      const reloaded = this.#take(config ?? (await this.read?.()) ?? this.#given);
      this.#tell(reloaded);
      await this.#certificates?.reload();
      return reloaded;
    } catch (thrown) {
      const error = asQuorliteError(thrown, 'not-applied');
      this.#failed = true;
      this.#log.error('configuration not reloaded', { error: error.message, hint: error.hint });
      throw error;
    }
  }

  #take(config: NodeConfig): Reloaded {
    const next = resolveNodeConfig(config);
    const policy = policyOf(this.#running, next.origins);
    const reloaded = takeOver(this.#running, next);
    Object.assign(this.originPolicy, policy);
    this.#log.configure(next);
    this.#given = config;
    return reloaded;
  }

  #tell({ applied, needRestart }: Reloaded): void {
    this.#failed = false;
    this.#waiting = needRestart.length;
    this.#log.info('configuration reloaded', { applied: applied.join(',') });
    if (needRestart.length > 0)
      this.#log.warn('changed keys need a restart', { keys: needRestart.join(',') });
  }

  metrics(): Metric[] {
    const end = this.#certificates?.expiresAt;
    return [
      ...(end
        ? [
            sample(
              'quorlite_tls_certificate_expiry_seconds',
              'Time until the TLS certificate expires',
              (end - Date.now()) / 1000,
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
        this.#waiting,
      ),
    ];
  }
}

function policyOf(
  { advertise, secretApi }: ResolvedConfig,
  origins: readonly string[],
): OriginPolicy {
  return createOriginPolicy({
    origins,
    url: advertise || 'http://127.0.0.1',
    authenticated: secretApi !== null,
  });
}
