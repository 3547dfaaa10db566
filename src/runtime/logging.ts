/** Sets up a node's logger and statement log. */
import type { ResolvedConfig } from '../config/resolved-config.ts';
import type { NodeService } from '../node/contract.ts';
import { type StatementHooks, withStatementLog } from '../node/reports/statement-log.ts';
import { refusingFunctions } from '../node/writes/schema-functions.ts';
import type { Platform } from '../platform/contract.ts';
import { createLogger, type LogFields, type Logger } from '../platform/logger.ts';

/** A runtime's log output, with its default format. */
export interface LogOutput {
  readonly format: 'json' | 'pretty';
  write(line: string): void;
  readonly fields?: LogFields;
}

/**
 * Returns the configured logger, or one that writes to `lines`. Logs the configuration's warnings.
 */
export function openLog(
  { log, logFormat, warnings }: ResolvedConfig,
  { clock }: Platform,
  lines: LogOutput,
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

/** Wraps the service with statement logging, error explanations, and the check for `functions` in DDL. */
export function loggedService(
  core: NodeService,
  {
    resolved,
    platform,
    logger,
  }: { readonly resolved: ResolvedConfig; readonly platform: Platform; readonly logger: Logger },
  hooks?: StatementHooks,
): NodeService {
  const service = withStatementLog(core, {
    logger,
    settings: resolved,
    ...hooks,
    monotonicMs: () => platform.clock.monotonicMs(),
  });
  if (resolved.functions) service.write = refusingFunctions(service.write, resolved.functions);
  return service;
}
