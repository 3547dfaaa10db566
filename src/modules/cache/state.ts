/** How durable caches stand among the records of the state machine, and in checkpoints. */
import type { Page } from '../../state-machine/first-keys.ts';
import type { ActingModule, Operate } from '../../state-machine/module.ts';
import type { ByteReader } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { readValue, writeValue } from '../../wire/value.ts';
import { CLEAR, DELETE, GET, KEYS, SET } from './operations.ts';
import { CacheEntry, CacheOrder, type CacheRecord, entryKey, nameKey } from './order.ts';
import {
  type CacheRule,
  type CacheStore,
  clear,
  get,
  keysAnswer,
  keysIn,
  remove,
  type Stored,
  set,
} from './rules.ts';

/** Version of the encoding. */
const CACHE_VERSION = 1;

type Records = Parameters<ReturnType<Operate<CacheRecord>>>[0];

/** Caches in records. */
class DurableStore implements CacheStore {
  readonly #records: Records;

  constructor(records: Records) {
    this.#records = records;
  }

  /** 0 for a cache that has no entries. */
  #lifeOf(cache: string): number {
    return (this.#records.get(nameKey(cache)) as number | undefined) ?? 0;
  }

  get(cache: string, key: string): Stored | undefined {
    return this.#records.get(entryKey(this.#lifeOf(cache), key)) as CacheEntry | undefined;
  }

  put(cache: string, key: string, value: Stored['value'], endsAt: number): number {
    const records = this.#records;
    const life = this.#lifeOf(cache);
    const version = ((records.get('') as number | undefined) ?? 0) + 1;
    records.set('', version);
    if (life === 0) records.set(nameKey(cache), version);
    records.set(entryKey(life || version, key), new CacheEntry(value, version, endsAt));
    return version;
  }

  remove(cache: string, key: string): void {
    this.#records.set(entryKey(this.#lifeOf(cache), key), null);
  }

  clear(cache: string): boolean {
    const known = this.#lifeOf(cache) > 0;
    if (known) this.#records.set(nameKey(cache), null);
    return known;
  }

  names([prefix, after, limit]: Page, now: number): [string, number][] {
    const found = this.#records.list(nameKey(prefix), nameKey(after), limit, now);
    return found.map(([key]) => [key.slice(nameKey('').length), 0]);
  }

  list(cache: string, [prefix, after, limit]: Page, now: number): [string, number][] {
    const life = this.#lifeOf(cache);
    if (life === 0) return [];
    return this.#records
      .list(entryKey(life, prefix), entryKey(life, after), limit, now)
      .map(([key, entry]) => [key.slice(key.indexOf(':') + 1), (entry as CacheEntry).version]);
  }
}

const keys: Operate<CacheRecord> = (args) => {
  const [name, page] = keysIn(args);
  return (records, { elapsed }) => {
    const store = new DurableStore(records);
    return keysAnswer(name === null ? store.names(page, elapsed) : store.list(name, page, elapsed));
  };
};

function overRecords(rule: CacheRule): Operate<CacheRecord> {
  return (args) => {
    const run = rule(args);
    return (records, at) => run(new DurableStore(records), at);
  };
}

/** See the file's comment. */
export const cache: ActingModule<CacheRecord> = {
  section: 'cache',
  order: () => new CacheOrder(),
  write(out, record) {
    out.u8(CACHE_VERSION);
    if (typeof record === 'number') {
      out.uint(record);
      return;
    }
    out.uint(0);
    out.uint(record.version);
    out.f64(record.endsAt);
    writeValue(out, record.value);
  },
  read: readRecord,
  endsAt: (record) => (typeof record === 'number' ? Number.POSITIVE_INFINITY : record.endsAt),
  operations: {
    [SET.name]: overRecords(set),
    [DELETE.name]: overRecords(remove),
    [CLEAR.name]: overRecords(clear),
    [GET.name]: overRecords(get),
    [KEYS.name]: keys,
  },
};

function readRecord(input: ByteReader): CacheRecord {
  const format = input.u8();
  if (format !== CACHE_VERSION) {
    throw new QuorliteError('CORRUPT', `a cache has the unknown format version ${format}`);
  }
  const number = input.uint();
  if (number > 0) return number;
  const [version, endsAt] = [input.uint(), input.f64()];
  return new CacheEntry(readValue(input) as string | Uint8Array, version, endsAt);
}
