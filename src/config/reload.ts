/** Configuration reload: applies the keys that can change on a running node. */
import { CONFIG_KEY_NAMES } from './keys.ts';
import type { ResolvedConfig } from './resolved-config.ts';

/** Code that uses these keys must read them each time instead of caching them. */
export const RELOADABLE: readonly string[] = [
  'log',
  'logFormat',
  'logStatements',
  'slowQueryMs',
  'origins',
  'secretRaft',
  'secretRaftAlternate',
  'secretApi',
  'secretApiAlternate',
  'tls.secret',
  'tls.secretAlternate',
  'checkpoint.bytes',
  'checkpoint.ms',
  'limits.maxNesting',
  'limits.maxPendingWrites',
  'limits.maxBatchCommands',
  'limits.maxBatchBytes',
  'limits.maxRunningReads',
  'limits.maxClientReads',
  'limits.maxOpenStreams',
  'limits.readDeadlineMs',
  'limits.maxReadRows',
  'limits.maxReadBytes',
  'limits.requestTimeoutMs',
  'limits.maxRequestTimeoutMs',
];

/** Result of a configuration reload. It contains key names, never values. */
export interface Reloaded {
  /** Keys whose new values are now in effect. */
  readonly applied: readonly string[];
  /** Changed keys that take effect only after a restart. */
  readonly needRestart: readonly string[];
}

type Values = { [name: string]: unknown };

/** Updates the reloadable keys of `running` in place, and reports the other changes. */
export function applyReload(running: ResolvedConfig, next: ResolvedConfig): Reloaded {
  const applied: string[] = [];
  const needRestart: string[] = [];
  // Whether a node authenticates its peers and its clients at all is decided when it starts.
  const switched = (['secretRaft', 'secretApi'] as const).filter(
    (key) => (running[key] === null) !== (next[key] === null),
  );
  function take(to: object, from: object, name: string, path: string): void {
    const value = (from as Values)[name];
    if (isSame((to as Values)[name], value)) return;
    if (RELOADABLE.includes(path) && !switched.some((key) => path.startsWith(key))) {
      (to as Values)[name] = value;
      applied.push(path);
    } else needRestart.push(path);
  }
  if (running.tls?.auto && next.tls?.auto) {
    for (const name of ['secret', 'secretAlternate'])
      take(running.tls, next.tls, name, `tls.${name}`);
  }
  for (const key of CONFIG_KEY_NAMES) {
    if (key !== 'limits' && key !== 'checkpoint') take(running, next, key, key);
    else for (const name in next[key]) take(running[key], next[key], name, `${key}.${name}`);
  }
  return { applied, needRestart };
}

/** Compares plain data by value, and objects such as a logger or engine by identity. */
function isSame(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  return (
    isData(a) && isData(b) && Object.keys({ ...a, ...b }).every((name) => isSame(a[name], b[name]))
  );
}

function isData(value: unknown): value is Values {
  return Array.isArray(value) || value instanceof Uint8Array || value?.constructor === Object;
}
