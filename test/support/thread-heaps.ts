/**
 * Confines the large heap of vitest.config.ts to the main thread, whose heap exists by now. The flags would
 * override the `resourceLimits` of every worker thread, on which the fuzzer's memory check relies.
 */
import { setFlagsFromString } from 'node:v8';

for (const flag of process.execArgv)
  if (flag.includes('-space-size=')) setFlagsFromString(flag.replace(/\d+$/, '0'));
