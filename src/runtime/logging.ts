/**
 * Where a node's log goes unless the configuration says so, and which of its answers are logged and explained, on every
 * runtime.
 */
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeService } from '../node/contract.ts';
import { type StatementHooks, withStatementLog } from '../node/reports/statement-log.ts';
import type { Platform } from '../platform/contract.ts';
import { createLogger, type LogFields, type Logger } from '../telemetry/logger.ts';

/** Where a runtime writes lines, and how when the configuration does not say. */
export interface Lines {
  readonly format: 'json' | 'pretty';
  write(line: string): void;
  readonly fields?: LogFields;
}

/** The configured logger, or one that writes `lines`. What the configuration gives reason to warn of is told at once. */
export function openLog(
  { log, logFormat, warnings }: ResolvedConfig,
  { clock }: Platform,
  lines: Lines,
): Logger {
  const logger =
    typeof log === 'object'
      ? log
      : createLogger({
          ...lines,
          level: log,
          format: logFormat ?? lines.format,
          wallMs: () => clock.wallMs(),
        });
  for (const warning of warnings) logger.warn(warning);
  return logger;
}

/** The service as callers get it: its statements are logged, its errors and numbers explained. */
export function toldService(
  core: NodeService,
  {
    resolved,
    platform,
    logger,
  }: { readonly resolved: ResolvedConfig; readonly platform: Platform; readonly logger: Logger },
  hooks?: StatementHooks,
): NodeService {
  return withStatementLog(core, {
    logger,
    settings: resolved,
    ...hooks,
    monotonicMs: () => platform.clock.monotonicMs(),
  });
}
