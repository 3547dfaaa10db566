/**
 * Compiles and caches regular expressions with `re2js`, within limits on time, memory and stack.
 * All work is charged as a function of the pattern and the text, so replicas agree.
 *
 * The library has no hooks for that, so this file uses some of its internals. Its version is pinned.
 */
import { RE2JS, RE2JSSyntaxException, RE2Set } from 're2js';
import { CHARGE_BYTES } from '../limits.ts';
import { SqlFailure, spend } from '../sqlite/extension.ts';
import type { LinkedInstance } from '../sqlite/linked-instance.ts';
import { codePointAt, utf8Length } from './values.ts';

/** They decide results, so they are equal on all nodes. */
export const PATTERN_LIMITS = {
  bytes: 4096,
  /** Groups, classes, escapes and counted repeats. They bound the parser's recursion. */
  operators: 250,
  /** Classes such as `\p{L}`, and ranges beyond Latin-1. The parser may visit each of their characters. */
  wideClasses: 32,
  /** Characters and operators, with counted repeats written out. */
  size: 10_000,
} as const;
const SIZE = `${PATTERN_LIMITS.size} characters and operators, counting each repeat`;

/** The group is the larger number of a counted repeat. */
const OPERATOR = /\\x\{[\da-f]+\}|\\.|\{(?:\d+,)?(\d+),?\}|[.[({]/gis;
const WIDE_CLASS = /\\[pP]|-(?:\\x\{|\\?[^\0-\xff])/g;

/** In bytes for `spend`. A search also costs the size of the program for each byte that it reaches. */
const COST = {
  compile: 4 * CHARGE_BYTES,
  patternByte: 128,
  wideClass: 96 * CHARGE_BYTES,
  instruction: 256,
  search: 64,
} as const;

/** In a metered command, a search costs fuel instead: for each instruction that it visits, and each byte that it passes. */
const FUEL = { search: 10_000, visit: 60, byte: 50 } as const;
/** Visits between two charges. */
const METERED_VISITS = 4096;

/** Limits of the cache: the count, and the total cost of compiling, which bounds memory. */
const CACHE = { patterns: 64, cost: 8192 * CHARGE_BYTES } as const;
/** The library's search for a literal prefix is quadratic, so a longer one is not used. */
const PREFIX_BYTES_MAX = 16;
/**
 * For a program that begins with `^`, the library builds a one-pass automaton, which takes stack and
 * memory for each instruction. To prevent that, a larger pattern gets a prefix that matches nothing.
 */
const ONE_PASS_SIZE_MAX = 100;
const NEVER = '\\z.|';
/** A search is charged whenever it has advanced this far. */
const METERED_BYTES = 64;

interface Cached {
  readonly pattern: RE2JS;
  readonly cost: number;
  /** The last command that was charged for compiling it. */
  command: number;
}

/** The parts of the library's syntax tree and input that this file uses. */
interface Tree {
  readonly subs: readonly Tree[];
  readonly runes: ArrayLike<number> | null;
  readonly op: number;
}
interface Input {
  step(at: number): number;
  endPos(): number;
}
const LITERAL = 2;

/** The compiled patterns of one instance. */
export class Patterns {
  readonly #linked: LinkedInstance;
  /**
   * Least recently used first. The patterns of the current command are the newest, so earlier
   * commands have no influence on which of them are evicted and charged again.
   */
  readonly #cache = new Map<string, Cached>();
  #cachedCost = 0;

  constructor(linked: LinkedInstance) {
    this.#linked = linked;
  }

  /** Each command is charged for compiling a pattern, even if an earlier one has left it in the cache. */
  get(bytes: Uint8Array): RE2JS {
    const linked = this.#linked;
    const source = sourceOf(bytes);
    spend(linked, bytes.length);
    let cached = this.#cache.get(source);
    if (cached?.command !== linked.command) {
      // This part is charged first, because it also applies to a pattern that fails.
      const parsing = parsingCost(source);
      spend(linked, parsing);
      const pattern = cached?.pattern ?? this.#compile(source);
      const compiling = COST.instruction * pattern.programSize();
      spend(linked, compiling);
      if (cached === undefined) this.#cachedCost += parsing + compiling;
      cached = { pattern, cost: parsing + compiling, command: linked.command };
    }
    this.#cache.delete(source);
    this.#cache.set(source, cached);
    this.#evict();
    return cached.pattern;
  }

  #evict(): void {
    while (this.#cache.size > CACHE.patterns || this.#cachedCost > CACHE.cost) {
      const [source, { cost }] = this.#cache.entries().next().value!;
      this.#cache.delete(source);
      this.#cachedCost -= cost;
    }
  }

  #compile(source: string): RE2JS {
    try {
      // A set only parses, so an oversized program is refused before it is built.
      const parsed = new RE2Set();
      parsed.add(source);
      const isSmall = sizeOf(parsed.regexps[0]) <= ONE_PASS_SIZE_MAX;
      return this.#metered(RE2JS.compile(isSmall ? source : NEVER + source));
    } catch (error) {
      if (!(error instanceof RE2JSSyntaxException)) throw error;
      throw new SqlFailure(`invalid regular expression: ${error.getDescription()}`);
    }
  }

  /** Charges each search, and so interrupts it. Only `matcher` may be used: the work of `test` depends on a cache of automaton states. */
  #metered(pattern: RE2JS): RE2JS {
    const re2 = pattern.re2();
    // It would scan the rest of the text before every match.
    re2.prefilter = null;
    if (re2.prefixUTF8.length > PREFIX_BYTES_MAX)
      Object.assign(re2, { prefix: '', prefixUTF8: [], prefixComplete: false });
    // A writer runs all expressions with a meter or all without, because it does not outlive its feature level.
    if (this.#linked.instance.meter.isRunning) this.#chargeVisits(pattern);
    else this.#chargeWorstCase(pattern);
    return pattern;
  }

  /** Charges the work that a search really does. All matchers read the program's `inst` for each instruction. */
  #chargeVisits(pattern: RE2JS): void {
    const { meter } = this.#linked.instance;
    const re2 = pattern.re2();
    let [visits, perVisit] = [0, 0];
    function charge(more: number): void {
      meter.use(more + visits * perVisit);
      visits = 0;
    }
    function counting<T extends { readonly inst: readonly unknown[] }>(program: T): T {
      const { inst } = program;
      function get(): unknown {
        if (++visits === METERED_VISITS) charge(0);
        return inst;
      }
      // The library also asks for the size when it fills its pools, which must not count.
      return Object.create(program, { inst: { get }, numInst: { value: () => inst.length } });
    }
    re2.prog = counting(re2.prog);
    re2.onepass &&= counting(re2.onepass);
    const execute = re2.executeEngine.bind(re2);
    re2.executeEngine = (input: Input, from, anchor, captures) => {
      // Every thread of the automaton copies its captures.
      perVisit = FUEL.visit * (1 + (captures >> 4));
      visits = 0;
      const found: number[] | null = execute(input, from, anchor, captures);
      // The search for a prefix visits no instruction.
      const passed = re2.prefix === '' ? 0 : (found?.[1] ?? input.endPos()) - from;
      charge(FUEL.search + passed * FUEL.byte);
      return found;
    };
  }

  /** Charges the whole program for each byte up to the furthest that a search reads. */
  #chargeWorstCase(pattern: RE2JS): void {
    const linked = this.#linked;
    const re2 = pattern.re2();
    const execute = re2.executeEngine.bind(re2);
    re2.executeEngine = (input: Input, from, anchor, captures) => {
      // Every thread of the automaton copies its captures.
      const perByte = pattern.programSize() * (1 + (captures >> 4));
      const { step } = input;
      let [charged, reached] = [from, from];
      input.step = (at) => {
        if (at > reached) reached = at;
        if (reached - charged >= METERED_BYTES) {
          spend(linked, (reached - charged) * perByte);
          charged = reached;
        }
        return step.call(input, at);
      };
      const found: number[] | null = execute(input, from, anchor, captures);
      // The search for a prefix does not call `step`.
      if (re2.prefix !== '') reached = Math.max(reached, found?.[1] ?? input.endPos());
      spend(linked, COST.search + (reached - charged + 1) * perByte);
      return found;
    };
  }
}

function sourceOf(bytes: Uint8Array): string {
  if (bytes.length > PATTERN_LIMITS.bytes) throw tooLarge(`${PATTERN_LIMITS.bytes} bytes`);
  let source = '';
  for (let at = 0; at < bytes.length;) {
    const point = codePointAt(bytes, at);
    if (point < 0) throw new SqlFailure('invalid regular expression: it is not valid UTF-8');
    source += String.fromCodePoint(point);
    at += utf8Length(point);
  }
  return source;
}

/** Throws if parsing could take too much time or stack. The counts may be too high, but never too low. */
function parsingCost(source: string): number {
  const { operators, wideClasses } = PATTERN_LIMITS;
  const found = [...source.matchAll(OPERATOR)];
  if (found.length > operators)
    throw tooLarge(`${operators} groups, classes, escapes and counted repeats`);
  // The library rejects a count above 1000.
  const repeats = found.reduce((sum, [, count]) => sum + Math.min(1000, Number(count ?? 0)), 0);
  if (repeats > PATTERN_LIMITS.size) throw tooLarge(SIZE);
  const wide = source.match(WIDE_CLASS)?.length ?? 0;
  if (wide > wideClasses) throw tooLarge(`${wideClasses} Unicode classes and ranges`);
  return COST.compile + COST.patternByte * (source.length + repeats) + COST.wideClass * wide;
}

/** Throws beyond the limit. A repeated subtree is one object, which is visited once per repeat. */
function sizeOf(root: Tree): number {
  const pending = [root];
  let size = 0;
  for (let tree = pending.pop(); tree !== undefined; tree = pending.pop()) {
    size += tree.op === LITERAL ? tree.runes!.length : 1;
    if (size > PATTERN_LIMITS.size) throw tooLarge(SIZE);
    for (const sub of tree.subs) pending.push(sub);
  }
  return size;
}

function tooLarge(limit: string): SqlFailure {
  return new SqlFailure(
    `the regular expression has more than ${limit}: split it into several conditions`,
  );
}
