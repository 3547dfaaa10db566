/**
 * The replicated state of the cluster settings and the feature level. A change is validated when it
 * is applied, and takes effect from the next entry.
 */

import type { EngineLimits } from '../../../wasm/engine.ts';
import {
  DEFAULT_ENGINE_LIMITS,
  hardStepLimit,
  LIMITS_BELOW_LEVEL_3,
  LIMITS_BELOW_LEVEL_8,
  memoryMargin,
} from '../../../wasm/limits.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { crc32c } from '../../util/crc32c.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { DatabaseLimits } from '../../wire/databases.ts';
import { FIRST_LEVELS, type LevelChange, requireLevel } from '../../wire/feature-level.ts';
import * as Since from '../../wire/since.ts';
import { STORED_SETTING_TEXTS } from '../replay/stored-setting-texts.ts';
import type { FrozenModule, ModuleMark, SectionPair, StateModule } from '../state-module.ts';
import {
  type ClusterSettings,
  DEFAULT_SETTINGS,
  RAISED_PATTERN_BYTES,
  SERVER_VALUE_BYTES,
  SETTINGS,
  type SettingName,
  settingsAtLevel,
} from './settings.ts';

const SETTING_VERSION = 1;
/**
 * Checkpoints store a feature level above 1 as a setting, so that releases without levels reject
 * them.
 */
const LEVEL_KEY = 'featureLevel';
/** The `schemaSteps` of a database that has only `writeSteps`: about 25 ms, like a statement on the event loop. */
const DEFAULT_SCHEMA_STEPS = 250;
/** Frozen: the largest `patternBytes` below feature level 8. */
const PATTERN_BYTES_BELOW_LEVEL_8 = 50_000;

/**
 * Only values that differ from the defaults are stored, so a new default also affects old clusters.
 */
export class Settings implements StateModule {
  readonly section = 'settings';
  /** In force while an entry is applied. */
  current: ClusterSettings = DEFAULT_SETTINGS;
  /** The feature level in force. */
  level: number = FIRST_LEVELS[1];
  /** The settings for the next entry; the same object as `current` unless a change is pending. */
  next: ClusterSettings = DEFAULT_SETTINGS;
  /** Incremented by each change. It is the mark of a cut. */
  #version = 0;
  /** Cached, because continuous backup reads it after every entry. */
  #digest = '';

  /** Checks and records a change, and returns the settings of this level. Throws `BAD_REQUEST`, naming the setting and its range. */
  patch(patch: { readonly [name: string]: number }): { readonly [name: string]: number } {
    const changed: { [name: string]: number } = { ...this.next };
    for (const [name, value] of Object.entries(patch)) {
      checkSetting(name, value, this.level);
      changed[name] = value;
    }
    const next = changed as ClusterSettings;
    checkTogether(next);
    this.next = next;
    return settingsAtLevel(next, this.level);
  }

  /** Raises the feature level; it never falls. Throws `NOT_SUPPORTED` when this release cannot apply it. */
  raise({ level, isBootstrap, onServers }: LevelChange): void {
    requireLevel(level, 'the cluster');
    if (level <= this.level) return;
    // A value that an operator has changed stays.
    if (
      onServers &&
      this.level < Since.largerLimits &&
      this.next.valueBytes === DEFAULT_SETTINGS.valueBytes
    )
      this.next = { ...this.next, valueBytes: SERVER_VALUE_BYTES };
    if (this.level < Since.largeStatements && level >= Since.largeStatements) {
      const { patternBytes } = this.next;
      if (patternBytes === DEFAULT_SETTINGS.patternBytes || patternBytes > RAISED_PATTERN_BYTES)
        this.next = { ...this.next, patternBytes: RAISED_PATTERN_BYTES };
    }
    this.level = level;
    this.#version++;
    this.#digest = '';
    if (isBootstrap) this.next = { ...this.next, ...settingsAtBootstrap(level) };
  }

  /** Puts pending changes in force. */
  commit(): void {
    if (this.current === this.next) return;
    this.current = this.next;
    this.#version++;
    this.#digest = '';
  }

  /** The settings of a database with these limits, and `morePages` above its `maxBytes`. Ask again after every change. */
  limitedTo(limits: DatabaseLimits, morePages: number = 0): Settings {
    if (Object.keys(limits).length === 0) return this;
    const { maxBytes = Infinity, writeSteps = Infinity } = limits;
    const own = { ...this.current };
    own.maxPageCount = Math.min(own.maxPageCount, Math.floor(maxBytes / PAGE_SIZE) + morePages);
    own.softSteps = Math.min(own.softSteps, Math.floor(writeSteps / 2));
    own.hardSteps = Math.min(own.hardSteps, Math.max(writeSteps, hardStepLimit(own.softSteps)));
    const schemaSteps = limits.schemaSteps ?? (limits.writeSteps && DEFAULT_SCHEMA_STEPS);
    if (schemaSteps && this.level >= Since.schemaLimit)
      own.schemaSteps = Math.min(own.schemaSteps || Infinity, schemaSteps);
    for (const name of ['cacheBytes', 'topicBytes', 'changeBytes', 'counters', 'locks'] as const)
      own[name] = Math.min(own[name], limits[name] ?? Infinity);
    return Object.assign(new Settings(), { current: own, next: own, level: this.level });
  }

  /** Checksum of the settings and level in force, for comparing replicas. */
  digest(): string {
    if (this.#digest) return this.#digest;
    let sum = 0;
    for (const [key, value] of this.freeze().changes(null)) {
      sum += crc32c(value!, 0, value!.length, crc32c(key));
    }
    return (this.#digest = `+settings:${(sum >>> 0).toString(16)}`);
  }

  restore(pairs: Iterable<SectionPair>): void {
    this.#digest = '';
    const restored: { [name: string]: number } = { ...DEFAULT_SETTINGS };
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      const version = input.u8();
      const name = new ByteReader(key).text();
      if (version === SETTING_VERSION && name === LEVEL_KEY) {
        this.level = input.f64();
        requireLevel(this.level, 'the checkpoint');
        continue;
      }
      if (version !== SETTING_VERSION || !Object.hasOwn(SETTINGS, name)) throw unknown(name);
      restored[name] = input.f64();
    }
    this.current = restored as ClusterSettings;
    this.next = this.current;
  }

  freeze(): FrozenModule {
    const { current, level } = this;
    const version = this.#version;
    return {
      mark: version,
      *changes(since: ModuleMark | null) {
        if (since === version) return;
        if (level >= Since.featureLevels) yield [encodeName(LEVEL_KEY), encodeValue(level)];
        for (const name of namesAt(level)) {
          if (current[name] !== DEFAULT_SETTINGS[name]) {
            yield [encodeName(name), encodeValue(current[name])];
          } else if (since !== null) yield [encodeName(name), null];
        }
      },
      release() {},
    };
  }

  dirtySince(mark: ModuleMark | null): number {
    return mark === this.#version ? 0 : Object.keys(SETTINGS).length;
  }

  forget(): void {}
}

function encodeName(name: string): Uint8Array {
  const out = new ByteWriter(32);
  out.text(name);
  return out.take();
}

function encodeValue(value: number): Uint8Array {
  const out = new ByteWriter(16);
  out.u8(SETTING_VERSION);
  out.f64(value);
  return out.take();
}

function unknown(name: string): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', `the checkpoint has the unknown setting ${name}`, {
    outcome: 'unknown',
    hint: 'a newer release wrote it; upgrade this node',
  });
}

function namesAt(level: number): SettingName[] {
  return Object.keys(settingsAtLevel(DEFAULT_SETTINGS, level)) as SettingName[];
}

/** The non-default settings of a cluster that is bootstrapped at `level`. */
function settingsAtBootstrap(level: number): { readonly [name: string]: number } {
  const settings: { [name: string]: number } = {};
  for (const name of namesAt(level)) {
    const { atBootstrap } = SETTINGS[name];
    if (atBootstrap !== undefined) settings[name] = atBootstrap;
  }
  return settings;
}

function checkSetting(name: string, value: number, level: number): void {
  const spec = Object.hasOwn(SETTINGS, name) ? SETTINGS[name as SettingName] : undefined;
  if (spec === undefined || (spec.since ?? 1) > level) {
    const known = Object.entries(SETTINGS).filter(([, { since = 1 }]) => since <= level);
    const names = known.map(([each]) => each).join(', ');
    throw badRequest(`there is no setting ${name}; there are ${names}`);
  }
  if (spec.fixed) {
    throw badRequest(`${name} stays as the cluster was founded with it`);
  }
  const isOldPattern = name === 'patternBytes' && level < Since.largeStatements;
  const max = isOldPattern ? PATTERN_BYTES_BELOW_LEVEL_8 : spec.max;
  if (!Number.isInteger(value) || value < spec.min || value > max) {
    const range = `${name} must be an integer from ${spec.min} to ${max}`;
    const text = STORED_SETTING_TEXTS[name as SettingName];
    throw new QuorliteError('BAD_REQUEST', text === undefined ? range : `${range} (${text})`);
  }
}

/**
 * Each hard limit must be far enough above its soft limit that all replicas agree on the result
 * (two-limit rule).
 */
function checkTogether(settings: ClusterSettings): void {
  const steps = hardStepLimit(settings.softSteps);
  if (settings.hardSteps < steps) {
    throw badRequest(`hardSteps must be at least ${steps} (see softSteps)`);
  }
  const memory = settings.softMemoryBytes + memoryMargin(engineLimits(settings));
  if (settings.hardMemoryBytes < memory) {
    throw badRequest(
      `hardMemoryBytes must be at least ${memory} (see softMemoryBytes and cachePages)`,
    );
  }
  if (settings.slowSteps < settings.softSteps) {
    throw badRequest('slowSteps must not be below softSteps');
  }
}

/** A writer that applies entries needs the limits of their `level`. Everything else follows the newest rules. */
export function engineLimits(settings: ClusterSettings, level: number = Infinity): EngineLimits {
  const { valueBytes, patternBytes, maxPageCount, cachePages, sqlBytes } = settings;
  const { columns, compoundTerms } = fixedLimitsAt(level);
  const sizes = { valueBytes, patternBytes, maxPageCount, cachePages, sqlBytes };
  const [hasExtensions, checksPages] = [level >= Since.extensions, level >= Since.damagedPages];
  const hasSearchInSchema = level >= Since.searchInSchema;
  const tracksCounters = level >= Since.unknownCounters;
  const features = { hasExtensions, checksPages, hasSearchInSchema, tracksCounters };
  return { ...sizes, columns, compoundTerms, ...features };
}

function fixedLimitsAt(level: number): Pick<EngineLimits, 'columns' | 'compoundTerms'> {
  if (level < Since.largerLimits) return LIMITS_BELOW_LEVEL_3;
  return level < Since.largeStatements ? LIMITS_BELOW_LEVEL_8 : DEFAULT_ENGINE_LIMITS;
}
