/** The catalog's records: the name, id and limits of each database except `main`. `catalog/catalog.ts` acts on them. */

import { badRequest, QuorliteError } from '../../util/error.ts';
import { malformed } from '../../wire/bytes.ts';
import {
  type DatabaseFile,
  type DatabaseId,
  type DatabaseInfo,
  type DatabaseLimits,
  databaseDeleted,
  databaseNameIn,
  databaseProtected,
  fitsCatalog,
  isDatabaseName,
  LIMIT_MINIMUMS,
  MAIN,
  MAIN_ID,
  MAX_FILE_RECORD_BYTES,
  noSuchDatabase,
} from '../../wire/databases.ts';
import { readJsonText } from '../../wire/json-text.ts';
import {
  BEGIN_DRAFT,
  CREATE,
  DELETE,
  END_DRAFT,
  FORK,
  LIST,
  PROTECT,
  SET_FILE,
  SET_LIMITS,
  SET_READ_ONLY,
  UNPROTECT,
} from '../../wire/modules/databases.ts';
import type { Arriving, Incoming, Outgoing } from '../../wire/modules/moves.ts';
import * as Since from '../../wire/since.ts';
import type { BoundValue } from '../../wire/value.ts';
import { requireFormat } from '../state-module.ts';
import { integerIn, jsonIn, listIn } from './arguments.ts';
import {
  jsonResult,
  type ModuleResult,
  type Operate,
  type OperationContext,
  type RecordModule,
} from './contract.ts';

const DATABASE_VERSION = 1;
const MAX_DATABASES = 100_000;
/** Keeps the keys of page tables below 2^53. */
const MAX_ID = 2 ** 27;
/** The key of a record whose id is the highest that was ever used. Its `MAIN_FIELDS` are those of `main`. */
export const NEWEST = '';
export const MAIN_FIELDS = ['readOnly', 'protected', 'file'] as const;
/** The key of the draft (`backup/restore/past-fork.ts`). It is not a valid name, and sorts after all that are. */
export const DRAFT = '~';
/** The feature levels of the limits that are newer than databases. */
const LIMIT_LEVELS: { readonly [name: string]: number } = { schemaSteps: Since.schemaLimit };

/** The limits on what a fork takes from its source. */
const FORKED: readonly string[] = ['maxBytes', 'schemaSteps', 'counters'];

/** Immutable. */
export interface DatabaseRecord extends Omit<DatabaseInfo, 'bytes' | 'move' | 'exceeded'> {
  /** The source of a fork. It may have been deleted since. */
  readonly parent?: DatabaseId | undefined;
  /** From feature level 6: the elapsed time at which a fork was created. */
  readonly forkedAt?: number | undefined;
  /** Only in `NEWEST`: a database that had issued fencing tokens was deleted below feature level 6. */
  readonly hasDeletedLocks?: true;
  /** Only in `NEWEST`: the highest fencing token of the databases that were deleted or lost from that level on. */
  readonly deletedToken?: number;
  /** A move to another cluster, in progress or finished. */
  readonly outgoing?: Outgoing | undefined;
  /** A move from another cluster, until it is activated. */
  readonly incoming?: Incoming | undefined;
  /** The run of a move that has brought it here. */
  readonly arrived?: Arriving | undefined;
}

export const MAIN_RECORD: DatabaseRecord = { name: MAIN, id: MAIN_ID, createdAt: null, limits: {} };

type Records = Parameters<ReturnType<Operate<DatabaseRecord>>>[0];
type LimitChanges = { readonly [name: string]: number | null };

const create: Operate<DatabaseRecord> = ([name, limits], level) =>
  add(databaseNameIn(name), limitsIn(limits, level));

const fork: Operate<DatabaseRecord> = ([from, name, limits], level) =>
  add(
    databaseNameIn(name),
    limitsIn(limits, level),
    databaseNameIn(from),
    level >= Since.dateCorrections,
  );

export function add(
  name: string,
  changes: LimitChanges,
  from?: string,
  isTimed: boolean = false,
): ReturnType<Operate<DatabaseRecord>> {
  return (records, at) => {
    const source = from === undefined ? undefined : existing(records, from);
    if (source?.incoming) throw isMoving(source);
    if (name === MAIN || records.get(name)) {
      throw new QuorliteError('CONFLICT', `the database "${name}" already exists`, {
        retryable: false,
        hint: 'nothing was changed; choose another name',
      });
    }
    const id = (records.get(NEWEST)?.id ?? MAIN_ID) + 1;
    if (records.size > MAX_DATABASES)
      throw badRequest(
        `a cluster holds up to ${MAX_DATABASES} databases; delete some, or use another cluster`,
      );
    if (id > MAX_ID)
      throw badRequest(`this cluster has used all ${MAX_ID} database ids; use another cluster`);
    const limits = changed(source?.limits ?? {}, changes);
    const exceeded = source ? exceededBy(source, changes, at, FORKED) : undefined;
    const record = {
      name,
      id,
      createdAt: Math.floor(at.wall!),
      limits,
      parent: source?.id,
    };
    records.set(name, isTimed ? { ...record, forkedAt: at.elapsed } : record);
    records.set(NEWEST, { ...MAIN_RECORD, ...records.get(NEWEST), id });
    return jsonResult({
      ...infoOf(record, at),
      bytes: source ? at.databaseBytes!(source.id) : 0,
      exceeded,
    });
  };
}

/** Checks the data of `record` against changed limits. */
function exceededBy(
  record: DatabaseRecord,
  changes: LimitChanges,
  at: OperationContext,
  only?: readonly string[],
): DatabaseInfo['exceeded'] {
  const all = at.exceededLimits?.(record.id, changed(record.limits, changes)) ?? [];
  const exceeded = all.filter(({ limit }) => only?.includes(limit) ?? true);
  return exceeded.length === 0 ? undefined : exceeded;
}

const remove: Operate<DatabaseRecord> = ([named, id = null, age = null], level) => {
  const name = databaseNameIn(named);
  if (name === MAIN) throw badRequest('the database "main" cannot be deleted');
  const hasAge = age !== null && level >= Since.dateCorrections;
  const minAgeMs = hasAge ? integerIn(age, 'the age', 0, Number.MAX_SAFE_INTEGER) : -Infinity;
  return (records, at) => {
    const record = records.get(name);
    const exists = record !== undefined && (id === null || id === record.id);
    if (exists && ageOf(record, at) < minAgeMs) return jsonResult(false);
    if (exists && record.protected) {
      // A protected undo point must not stop the expiry of the others.
      if (hasAge) return jsonResult(false);
      throw databaseProtected(name);
    }
    // Only this record proves that the target may be activated.
    if (exists && record.outgoing?.state === 'committed') throw isMoving(record);
    if (exists) records.set(name, null);
    return jsonResult(exists);
  };
};

function ageOf({ forkedAt, createdAt }: DatabaseRecord, at: OperationContext): number {
  return forkedAt === undefined ? at.wall! - createdAt! : at.elapsed - forkedAt;
}

const beginDraft: Operate<DatabaseRecord> = ([limits], level) =>
  add(DRAFT, limitsIn(limits, level));

const endDraft: Operate<DatabaseRecord> = ([id, name]) => {
  const publish = name === null ? null : add(databaseNameIn(name), {}, DRAFT);
  return (records, at) => {
    if (records.get(DRAFT)?.id !== id) throw databaseDeleted();
    const result = publish?.(records, at) ?? jsonResult(null);
    records.set(DRAFT, null);
    return result;
  };
};

const setLimits: Operate<DatabaseRecord> = ([named, limits], level) => {
  const name = databaseNameIn(named);
  if (name === MAIN)
    throw badRequest('the limits of "main" are the cluster settings; change those instead');
  const changes = limitsIn(limits, level);
  return (records, at) => {
    const old = changeable(records, name);
    const exceeded = exceededBy(old, changes, at);
    const record = { ...old, limits: changed(old.limits, changes) };
    records.set(name, record);
    return jsonResult({ ...infoOf(record, at), exceeded });
  };
};

const setReadOnly: Operate<DatabaseRecord> = ([named, flag]) => {
  const name = databaseNameIn(named);
  const readOnly = integerIn(flag, 'readOnly', 0, 1) === 1 || undefined;
  return (records, at) => update(records, changeable(records, name), { readOnly }, at);
};

const protect: Operate<DatabaseRecord> = ([named, id]) => {
  const name = databaseNameIn(named);
  return (records, at) => {
    const record = changeable(records, name, id);
    if (id !== undefined && record.protected === false)
      throw new QuorliteError(
        'FORBIDDEN',
        `the database "${name}" was unprotected, so protecting it requires the admin right`,
      );
    return update(records, record, { protected: true }, at);
  };
};

const unprotect: Operate<DatabaseRecord> = ([named]) => {
  const name = databaseNameIn(named);
  return (records, at) => update(records, existing(records, name), { protected: false }, at);
};

const setFile: Operate<DatabaseRecord> = ([named, given, json, flag], level) => {
  const name = databaseNameIn(named);
  const id = integerIn(given, 'an id', MAIN_ID, MAX_ID);
  const file = fileIn(json, level);
  const protects = flag === 1 || undefined;
  return (records, at) => {
    const record = changeable(records, name, id);
    const changes = { file: file ?? record.file, protected: record.protected ?? protects };
    return update(records, record, changes, at);
  };
};

function update(
  records: Records,
  old: DatabaseRecord,
  changes: Pick<DatabaseRecord, (typeof MAIN_FIELDS)[number]>,
  at: OperationContext,
): ModuleResult {
  const record = { ...old, ...changes };
  if (old.name === MAIN)
    records.set(NEWEST, { ...MAIN_RECORD, ...records.get(NEWEST), ...changes });
  else records.set(old.name, record);
  return jsonResult(infoOf(record, at));
}

const list: Operate<DatabaseRecord> = (args) => {
  const [prefix, after, limit] = listIn(args);
  return (records, at) => {
    const found = records.list(prefix, after, limit, at.elapsed).map(([, record]) => record);
    if (found.at(-1)?.name === DRAFT) found.pop();
    if (MAIN.startsWith(prefix) && MAIN > after) found.push(mainRecordOf(records.get(NEWEST)));
    found.sort((one, other) => (one.name < other.name ? -1 : 1));
    return jsonResult(found.slice(0, limit).map((record) => infoOf(record, at)));
  };
};

/** The record `NEWEST`, changed so that later databases issue fencing tokens above `token`. */
export function withDeletedToken(
  newest: DatabaseRecord,
  token: number,
  level: number,
): DatabaseRecord {
  if (level < Since.uniqueNumbers) return { ...newest, hasDeletedLocks: true };
  return { ...newest, deletedToken: Math.max(token, newest.deletedToken ?? 0) };
}

export function mainRecordOf(newest: DatabaseRecord | undefined): DatabaseRecord {
  if (newest === undefined) return MAIN_RECORD;
  return {
    ...MAIN_RECORD,
    readOnly: newest.readOnly,
    protected: newest.protected,
    file: newest.file,
  };
}

/** A move takes the record as it is when it pauses. With `id`, a later database of the same name does not count. */
function changeable(records: Records, name: string, id?: BoundValue): DatabaseRecord {
  const record = existing(records, name);
  if (id !== undefined && id !== record.id) throw noSuchDatabase(name);
  if (record.incoming || (record.outgoing?.state ?? 'copying') !== 'copying')
    throw isMoving(record);
  return record;
}

function isMoving({ name, outgoing }: DatabaseRecord): QuorliteError {
  const hasMoved = outgoing?.state === 'moved';
  const what = hasMoved ? `has moved to ${outgoing.url}` : 'is being moved';
  return new QuorliteError(hasMoved ? 'MOVED' : 'CONFLICT', `the database "${name}" ${what}`, {
    retryable: false,
    hint: hasMoved ? undefined : 'nothing was changed; first finish quorlite databases move',
  });
}

function existing(records: Records, name: string): DatabaseRecord {
  const record = name === MAIN ? mainRecordOf(records.get(NEWEST)) : records.get(name);
  if (record === undefined) throw noSuchDatabase(name);
  return record;
}

export function infoOf(
  {
    name,
    id,
    createdAt,
    limits,
    readOnly,
    protected: isProtected,
    file,
    outgoing,
    incoming,
  }: DatabaseRecord,
  at: Pick<OperationContext, 'databaseBytes'>,
): DatabaseInfo {
  const leaving = outgoing && { state: outgoing.state, url: outgoing.url };
  const move = incoming ? ({ state: 'incoming' } as const) : leaving;
  return {
    name,
    id,
    createdAt,
    bytes: at.databaseBytes!(id),
    limits,
    readOnly,
    protected: isProtected,
    file,
    move,
  };
}

/** Undefined for null. */
export function fileIn(json: BoundValue | undefined, level: number): DatabaseFile | undefined {
  if (json === null || json === undefined) return undefined;
  const given = (jsonIn(json) ?? {}) as DatabaseFile;
  const { path, root, prefix, mode, modifiedAt, declaredPath } = given;
  const application = level >= Since.fileApplications ? given.application : undefined;
  const optional = { ...(declaredPath && { declaredPath }), ...(application && { application }) };
  const file = { path, root, prefix, mode, modifiedAt, ...optional };
  const isValid =
    [path, root, prefix, declaredPath ?? '', application ?? ''].every(
      (text) => typeof text === 'string',
    ) && [mode, modifiedAt].every(Number.isFinite);
  if (isValid && fitsCatalog(file)) return file;
  throw badRequest(
    `a file record has ${Object.keys(file).join(', ')}, in up to ${MAX_FILE_RECORD_BYTES} bytes`,
  );
}

export function limitsIn(json: BoundValue | undefined, level: number): LimitChanges {
  const given = jsonIn(json ?? '{}');
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw badRequest('the limits of a database must be an object');
  const known = Object.keys(LIMIT_MINIMUMS).filter((name) => (LIMIT_LEVELS[name] ?? 0) <= level);
  for (const [name, value] of Object.entries(given)) {
    if (!known.includes(name)) {
      throw badRequest(
        `unknown limit ${JSON.stringify(name.slice(0, 64))}; a database has ${known.join(', ')}`,
      );
    }
    const min = LIMIT_MINIMUMS[name as keyof DatabaseLimits];
    if (value !== null && !(Number.isSafeInteger(value) && value >= min))
      throw badRequest(`the limit ${name} must be an integer of at least ${min}`);
  }
  return given as LimitChanges;
}

export function changed(limits: DatabaseLimits, changes: LimitChanges): DatabaseLimits {
  return Object.fromEntries(
    Object.entries({ ...limits, ...changes }).filter(([, value]) => value !== null),
  );
}

export const databases: RecordModule<DatabaseRecord> = {
  section: 'databases',
  isSecret: true,
  // Drivers list a name or a directory for each file call.
  isIndexed: true,
  write(out, { readOnly, outgoing, incoming, arrived, protected: isProtected, file, ...rest }) {
    out.u8(DATABASE_VERSION);
    // These fields come and go, so their order in the object depends on when the replica last restarted.
    out.text(
      JSON.stringify({
        ...rest,
        readOnly,
        outgoing,
        incoming,
        arrived,
        protected: isProtected,
        file,
      }),
    );
  },
  read(input) {
    requireFormat(input.u8(), DATABASE_VERSION, 'a database');
    const record = readJsonText<DatabaseRecord>(input);
    const hasName = record?.name === DRAFT || isDatabaseName(record?.name);
    if (!hasName || !Number.isInteger(record.id) || record.id < 0 || record.id > MAX_ID)
      throw malformed('a database');
    limitsIn(JSON.stringify(record.limits ?? null), Infinity);
    return record;
  },
  endsAt: () => Infinity,
  stats: () => ({}),
  operations: {
    [CREATE.name]: create,
    [FORK.name]: fork,
    [DELETE.name]: remove,
    [SET_LIMITS.name]: setLimits,
    [SET_READ_ONLY.name]: setReadOnly,
    [PROTECT.name]: protect,
    [UNPROTECT.name]: unprotect,
    [SET_FILE.name]: setFile,
    [LIST.name]: list,
    [BEGIN_DRAFT.name]: beginDraft,
    [END_DRAFT.name]: endDraft,
  },
};
