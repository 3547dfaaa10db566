/**
 * Read consistency options in bodies and query strings: `consistency`, `maxLagMs` and `minIndex`.
 */
import type { Consistency } from '../node/contract.ts';
import type { ExportRequest } from '../node/reads/fresh-export.ts';
import type { Deadline } from '../util/deadline.ts';
import { integer, isObject, object, oneOf, refuse, type Shape, text } from '../wire/json/shape.ts';
import type { Call } from './context.ts';
import { digits } from './responses.ts';

const LEVELS = ['linearizable', 'session', 'stale'] as const;
const level = oneOf('Read consistency level', LEVELS);
const lagBound = object<{ readonly maxLagMs: number }>(
  { maxLagMs: integer('Maximum replication lag in milliseconds') },
  ['maxLagMs'],
);

function isLevel(value: unknown): value is (typeof LEVELS)[number] {
  return (LEVELS as readonly unknown[]).includes(value);
}

export const consistencyShape: Shape<Consistency> = {
  schema: { oneOf: [level, lagBound], default: 'linearizable' },
  read(value, path) {
    if (isLevel(value)) return value;
    if (isObject(value)) return lagBound.read(value, path);
    throw refuse(path, 'must be "linearizable", "session", "stale" or {"maxLagMs": n}');
  },
};

const indexShape = integer('Wait until this node has applied this log index');

type FreshnessFields = Partial<
  Omit<
    ExportRequest,
    keyof Deadline | 'client' | 'owner' | 'inTurnOf' | 'runsSqlIn' | 'readsNothing'
  >
>;

/** The consistency options of an export, which `call` frames carry as JSON. */
export const freshnessShape: Shape<FreshnessFields> = object<FreshnessFields>(
  {
    consistency: consistencyShape,
    minIndex: indexShape,
    history: text('ID of the cluster that minIndex belongs to', 0, 64),
  },
  [],
);

/** The same options as query parameters. */
export const FRESHNESS_QUERY: { readonly [name: string]: string } = {
  consistency: 'Read consistency level: linearizable (default), session or stale',
  maxLagMs: 'Maximum replication lag in milliseconds. Cannot be combined with consistency',
  minIndex: 'Wait until this node has applied this log index',
};

/** Reads the query parameters and applies defaults. Throws `BAD_REQUEST`. */
export function freshnessQuery({
  query,
}: Call<unknown>): Pick<ExportRequest, 'consistency' | 'minIndex'> {
  const named = query?.get('consistency') ?? null;
  const maxLag = query?.get('maxLagMs') ?? null;
  const minIndex = query?.get('minIndex') ?? null;
  if (named !== null && maxLag !== null)
    throw refuse(['maxLagMs'], 'cannot be combined with consistency');
  let consistency: Consistency = 'linearizable';
  if (named !== null) consistency = level.read(named, ['consistency']);
  if (maxLag !== null) consistency = lagBound.read({ maxLagMs: digits(maxLag) }, []);
  if (minIndex === null) return { consistency };
  return { consistency, minIndex: indexShape.read(digits(minIndex), ['minIndex']) };
}
