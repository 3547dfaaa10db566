/** Checks the tokens of `parseArgs` against a command's flags. An unknown flag is an error that suggests the nearest one. */
import { type ParseArgsConfig, parseArgs } from 'node:util';
import { didYouMean } from '../../util/did-you-mean.ts';
import type { FlagSpec, FlagSpecs, Flags } from './command.ts';
import { UsageError } from './usage.ts';

export interface ParsedArguments {
  readonly flags: Flags;
  readonly positionals: readonly string[];
}

/**
 * Parses `--name value`, `--name=value`, `--flag`, `--no-flag`, `-n value`, `-nvalue`; `--` ends the flags. Throws
 * `UsageError`.
 */
export function parseFlags(args: readonly string[], specs: FlagSpecs): ParsedArguments {
  const spellings = spellingsOf(specs);
  // Strict mode would reject `--json=false` and `-d -5`, and its errors suggest no flag.
  const { tokens, positionals } = parseArgs({
    args: [...args],
    options: optionsOf(specs),
    strict: false,
    tokens: true,
  });
  const values = new Map<string, string | boolean>();
  for (const token of tokens) {
    if (token.kind !== 'option') continue;
    const { rawName: written, value, inlineValue } = token;
    const flag = spellings.get(written);
    if (flag === undefined) throw unknownFlag(written, specs);
    const { name, spec, negated } = flag;
    if (values.has(name)) throw new UsageError(`${written} is given twice`);
    if (spec.type === 'boolean') {
      values.set(name, readSwitch(written, value) !== negated);
      continue;
    }
    // A following flag is not a value: in `--id --nodes …`, the value is missing.
    if (value === undefined || (!inlineValue && /^--?[a-z]/i.test(value))) {
      throw new UsageError(`${written} needs a value: ${written} ${shapeOf(spec)}`);
    }
    values.set(name, checkValue(written, spec, value));
  }
  return { positionals, flags: accessors(values, specs) };
}

export function shapeOf(spec: FlagSpec): string {
  return spec.choices?.join('|') ?? spec.placeholder ?? (spec.type === 'integer' ? 'N' : 'TEXT');
}

interface Spelling {
  readonly name: string;
  readonly spec: FlagSpec;
  readonly negated: boolean;
}

/** Every way to write a flag, with its dashes. */
function spellingsOf(specs: FlagSpecs): Map<string, Spelling> {
  const spellings = new Map<string, Spelling>();
  for (const [name, spec] of Object.entries(specs)) {
    const flag = { name, spec, negated: false };
    for (const long of longNames(name, spec)) spellings.set(`--${long}`, flag);
    if (spec.short !== undefined) spellings.set(`-${spec.short}`, flag);
    const hasNegation = spec.type === 'boolean' && !Object.hasOwn(specs, `no-${name}`);
    if (hasNegation) spellings.set(`--no-${name}`, { ...flag, negated: true });
  }
  return spellings;
}

/** Tells `parseArgs` which flags take a value. It treats all others as boolean. */
function optionsOf(specs: FlagSpecs): NonNullable<ParseArgsConfig['options']> {
  const options: ParseArgsConfig['options'] = {};
  for (const [name, spec] of Object.entries(specs)) {
    if (spec.type === 'boolean') continue;
    for (const long of longNames(name, spec))
      options[long] = { type: 'string', ...(spec.short && { short: spec.short }) };
  }
  return options;
}

function longNames(name: string, { alias }: FlagSpec): string[] {
  return alias === undefined ? [name] : [alias, name];
}

function unknownFlag(written: string, specs: FlagSpecs): UsageError {
  const known = Object.entries(specs)
    .filter(([, { hidden }]) => hidden !== true)
    .flatMap(([name, spec]) => longNames(name, spec).map((long) => `--${long}`));
  const near = written.startsWith('--') ? didYouMean(written, known) : '';
  return new UsageError(`unknown flag ${written}${near}`);
}

function readSwitch(written: string, value = 'true'): boolean {
  if (value === 'true' || value === 'false') return value === 'true';
  throw new UsageError(`${written} is a boolean flag: it takes no value other than true or false`);
}

function checkValue(written: string, spec: FlagSpec, value: string): string {
  if (spec.type === 'integer' && !/^\d{1,15}$/.test(value)) {
    throw new UsageError(`${written} must be a whole number, not "${value}"`);
  }
  if (spec.choices !== undefined && !spec.choices.includes(value)) {
    const near = didYouMean(value, spec.choices);
    throw new UsageError(
      `${written} must be one of ${spec.choices.join(', ')}, not "${value}"${near}`,
    );
  }
  return value;
}

function accessors(values: ReadonlyMap<string, string | boolean>, specs: FlagSpecs): Flags {
  function value(name: string): string | boolean | undefined {
    if (!Object.hasOwn(specs, name)) throw new Error(`flag ${name} is not declared`);
    return values.get(name);
  }
  return {
    text: (name) => value(name)?.toString(),
    integer: (name) => (value(name) === undefined ? undefined : Number(value(name))),
    on: (name) => value(name) === true,
  };
}
