/**
 * The state machine of the volatile group, and its snapshot format. The volatile and main logs are
 * not ordered against each other, so replicas must not read cluster settings themselves. The leader
 * writes them into each entry, in place of the random seed.
 */

import { readArguments } from '../../state-machine/modules/cache/encoded.ts';
import { setPlain } from '../../state-machine/modules/cache/plain-set.ts';
import {
  type CacheContext,
  type CacheRule,
  clear,
  remove,
  reserve,
  set,
  touch,
} from '../../state-machine/modules/cache/rules.ts';
import { readEntries } from '../../state-machine/modules/cache/store/frozen.ts';
import { Store } from '../../state-machine/modules/cache/store/store.ts';
import { runToCompletion } from '../../state-machine/time-slicing.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { ByteReader, type ByteWriter, malformed } from '../../wire/bytes.ts';
import { CommandReader } from '../../wire/command.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { ENTRY_HEADER_BYTES, type Entry, type LogIndex } from '../../wire/entry.ts';
import {
  CLEAR,
  DELETE,
  MAX_TOUCHED_KEYS,
  RESERVE_KEY,
  SET,
  TOUCH,
  VOLATILE_CODES,
} from '../../wire/modules/cache.ts';
import { Op } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { type BoundValue, readParams } from '../../wire/value.ts';
import { type Answer, outcomeOf } from './retained-outcomes.ts';
import { Senders, writeSender } from './senders.ts';
import { readSwitch, SWITCH_CODE, Switches, writeSwitch } from './switches.ts';

const SET_CODE = VOLATILE_CODES + SET.code;
/** The leader's command, without a session, that removes the entries of a deleted database. No module operation has this code. */
export const DROP_DATABASE_CODE: number = VOLATILE_CODES;

/** A write operation of the volatile log. */
interface Write {
  readonly rule: CacheRule;
  readonly since: number;
  /** The maximum number of versions that it takes. */
  readonly versions: number;
}

const WRITES: ReadonlyMap<number, Write> = new Map([
  [SET_CODE, { rule: set, since: SET.since, versions: 1 }],
  [VOLATILE_CODES + DELETE.code, { rule: remove, since: DELETE.since, versions: 0 }],
  [VOLATILE_CODES + CLEAR.code, { rule: clear, since: CLEAR.since, versions: 0 }],
  [VOLATILE_CODES + RESERVE_KEY.code, { rule: reserve, since: RESERVE_KEY.since, versions: 1 }],
  [VOLATILE_CODES + TOUCH.code, { rule: touch, since: TOUCH.since, versions: MAX_TOUCHED_KEYS }],
]);

/** The parts of a snapshot, in order. Names and switches exist from feature level 5, and tombstones from level 7. */
const Part = { sender: 1, tombstones: 6, name: 4, switch: 5, entries: 2, end: 3 } as const;

/** The settings under which an entry is applied. */
export interface Bounds {
  readonly cacheEntries: number;
  readonly cacheBytes: number;
  readonly valueBytes: number;
  /** The highest version that may be assigned. */
  readonly ceiling: number;
  /** The feature level of the cluster, as the leader knew it. */
  readonly level: number;
}

type Moment = CacheContext & { readonly settings: Bounds };

/** Encodes the bounds in place of an entry's seed. */
export function writeBounds(out: ByteWriter, bounds: Bounds): void {
  out.u53(bounds.cacheEntries);
  out.u53(bounds.cacheBytes);
  out.u32(bounds.valueBytes);
  out.u32(bounds.level);
  out.u53(bounds.ceiling);
}

function readBounds(input: ByteReader): Bounds & CacheContext['settings'] {
  return {
    cacheEntries: input.u53(),
    cacheBytes: input.u53(),
    valueBytes: input.u32(),
    // An epoch may have begun under release 0.7 at a lower level. It stores the first one as 0.
    level: input.u32() || Since.modules,
    ceiling: input.u53(),
    resultBytes: 0,
  };
}

/** Reads any number of positional arguments. Throws `BAD_REQUEST`. */
function readList(input: ByteReader): readonly BoundValue[] {
  const args = readParams(input);
  input.finish();
  if (!Array.isArray(args)) throw malformed('expected a list of arguments');
  return args;
}

/** A point-in-time copy of the state. */
export interface FrozenMachine {
  /** Appends parts until `out` has `bytes` bytes or the snapshot is complete. Returns whether parts remain. */
  write(out: ByteWriter, bytes: number): boolean;
}

export class VolatileMachine {
  readonly store: Store;
  readonly switches: Switches = new Switches();
  readonly #senders: Senders;

  /** `seed` seeds the key hashes. */
  constructor(seed: number) {
    this.store = new Store(seed);
    this.#senders = new Senders(seed);
  }

  /**
   * Applies an entry of commands and reports each outcome. Returns the number of evicted cache
   * entries.
   */
  apply(
    { bytes, index }: Entry,
    onOutcome: ((ordinal: number, outcome: CommandOutcome) => void) | null,
  ): number {
    const { store } = this;
    // Skip the wall-clock time, which is not used here.
    const input = new ByteReader(bytes, ENTRY_HEADER_BYTES + 8);
    const at = { elapsed: input.f64(), settings: readBounds(input), strict: false };
    const count = input.u32();
    const command = new CommandReader();
    const run = (): Answer => this.#run(bytes, command, input.at, index, at);
    const hasNames = at.settings.level >= Since.volatileCatalog;
    store.now = at.elapsed;
    this.#senders.begin(at.elapsed, at.settings.level);
    for (let ordinal = 0; ordinal < count; ordinal++) {
      command.next(input);
      const database = command.extras?.database;
      store.select(database);
      const isTick = command.session === 0 && command.key === undefined;
      if (isTick) this.#runOwn(new ByteReader(bytes, command.start, input.at), database);
      const answer: Answer = isTick
        ? { ok: true, index, result: { type: 'done' } }
        : this.#senders.once(
            command,
            index,
            run,
            database,
            database && hasNames ? command.scope : '',
          );
      onOutcome?.(ordinal, outcomeOf(answer, index));
    }
    return store.tidy(count, at.settings);
  }

  /** Runs a command that a node has sent for itself. */
  #runOwn(body: ByteReader, database: DatabaseId = MAIN_ID): void {
    const code = body.u8();
    if (code === SWITCH_CODE) this.switches.take(database, readSwitch(body));
    else if (code === DROP_DATABASE_CODE && database !== MAIN_ID) {
      this.store.clearAll();
      this.switches.delete(database);
    } else if (code === Op.tick && body.remaining > 0)
      runToCompletion(this.store.shortenTtls(body.f64()));
  }

  #run(
    bytes: Uint8Array,
    command: CommandReader,
    end: number,
    index: LogIndex,
    at: Moment,
  ): Answer {
    const { store } = this;
    const { start, extras } = command;
    const isExhausted = store.version >= at.settings.ceiling;
    try {
      if (this.switches.size > 0) this.switches.refuseWrite(extras?.database ?? MAIN_ID);
      if (bytes[start] === SET_CODE && !isExhausted) {
        const version = setPlain(store, new ByteReader(bytes, start + 1, end), at);
        if (version > 0) return version;
      }
      const write = WRITES.get(bytes[start]!);
      if (write === undefined || write.since > at.settings.level)
        throw malformed('no write to a volatile cache');
      const { rule, versions } = write;
      const input = new ByteReader(bytes, start + 1, end);
      const args = rule === touch ? readList(input) : readArguments(input, rule === set);
      if (versions > 0 && store.version + versions > at.settings.ceiling) {
        throw new QuorliteError(
          'OVERLOADED',
          'volatile caches wait for the main log to reserve more versions',
        );
      }
      const result = rule(args)(store, at);
      return { ok: true, index, result: { type: 'statement', result } };
    } catch (error) {
      return { ok: false, index, error: asQuorliteError(error, 'not-applied') };
    }
  }

  /** Takes a copy-on-write snapshot of the current state. */
  freeze(): FrozenMachine {
    const { now, version } = this.store;
    const senders = this.#senders.freeze().reverse();
    const tombstones = this.#senders.freezeTombstones().reverse();
    const names = this.#senders.names();
    const switches = [...this.switches];
    const entries = this.store.freeze();
    let written = 0;

    /** Returns false for the last part. */
    function writePart(out: ByteWriter): boolean {
      const sender = senders.pop();
      if (sender !== undefined) {
        out.u8(Part.sender);
        writeSender(out, sender);
        return true;
      }
      const writeTombstones = tombstones.pop();
      if (writeTombstones !== undefined) {
        out.u8(Part.tombstones);
        writeTombstones(out);
        return true;
      }
      const named = names.pop();
      if (named !== undefined) {
        out.u8(Part.name);
        out.uint(named[0]);
        out.text(named[1]);
        return true;
      }
      const switched = switches.pop();
      if (switched !== undefined) {
        out.u8(Part.switch);
        out.uint(switched[0]);
        writeSwitch(out, switched[1]);
        return true;
      }
      const segment = entries.segments[written++];
      out.u8(segment ? Part.entries : Part.end);
      if (segment) entries.write(out, segment);
      return segment !== undefined;
    }

    return {
      write(out, bytes) {
        out.f64(now);
        out.uint(version);
        while (writePart(out) && out.length < bytes);
        return written <= entries.segments.length;
      },
    };
  }

  /** Loads the output of one `FrozenMachine.write`. Returns true after the last chunk. */
  restore(input: ByteReader): boolean {
    const { store } = this;
    store.now = input.f64();
    this.#senders.begin(store.now);
    const version = input.uint();
    let part = 0;
    while (input.remaining > 0) {
      part = input.u8();
      if (part === Part.sender) this.#senders.restore(input);
      else if (part === Part.tombstones) this.#senders.restoreTombstones(input);
      else if (part === Part.name) this.#senders.restoreName(input.uint(), input.text());
      else if (part === Part.switch) this.switches.set(input.uint(), readSwitch(input));
      else if (part === Part.entries) store.restore([...readEntries(input)]);
    }
    store.version = version;
    return part === Part.end;
  }
}
