/** Generates the documentation tables between `<!-- table: NAME -->` and `<!-- end -->`. */

import { ROUTES } from '../../../src/api/app.ts';
import { KEY_HELP } from '../../../src/config/key-help.ts';
import { environmentName, flagName, KEY_SYNTAX } from '../../../src/config/key-syntax.ts';
import { CONFIG_KEY_NAMES, type ConfigKey } from '../../../src/config/keys.ts';
import { type LimitName, NODE_LIMITS } from '../../../src/config/limits.ts';
import { LIMIT_HELP } from '../../../src/config/limits-help.ts';
import { resolveConfig } from '../../../src/config/resolve.ts';
import { formatBytes, parseAmount } from '../../../src/config/units.ts';
import { NAME_WORK_MAX } from '../../../src/sql/cost.ts';
import {
  RAISED_PATTERN_BYTES,
  SETTINGS,
  type SettingName,
} from '../../../src/state-machine/settings/settings.ts';
import { COMMON_FLAGS, type FlagSpec, type FlagSpecs } from '../../../src/tools/cli/command.ts';
import { CONNECTION_FLAGS } from '../../../src/tools/cli/connection.ts';
import { flagDescription, flagTitle } from '../../../src/tools/cli/help.ts';
import { DOT_COMMANDS } from '../../../src/tools/cli/shell/dot-commands.ts';
import {
  COLUMNS_MAX,
  COMPOUND_TERMS_MAX,
  EXPRESSION_DEPTH_MAX,
  GENERATED_COLUMNS_MAX,
  GENERATED_DEPTH_MAX,
  GENERATED_EXPANSION_MAX,
  NAMED_PARAMETERS_MAX,
  TRIGGERS_MAX,
} from '../../../wasm/limits.ts';

/** Text that is already in code font, a flag, a name with an underscore or a star, or a name in camel case. */
const FLAG_OR_IDENTIFIER =
  /`[^`]*`|(?<![\w-])--?[a-z][a-z-]*|\b(?:limits\.|backup\.)?(?:\w*_\w+(?:\.sql)?|[a-z]+[A-Z]\w+)|\w+\*/g;

/** Cells of one line. */
export type Row = readonly string[];

/** The tables by name, heading first. */
export const TABLES: { readonly [name: string]: () => readonly Row[] } = {
  configuration: () => [
    ['Key', 'Flag', 'Environment variable', 'Value', 'Default', 'Description'],
    ...CONFIG_KEY_NAMES.map((key) => {
      const { shape, flagAlias = flagName(key) } = KEY_SYNTAX[key];
      const names = [key, `--${flagAlias}`, environmentName(key), shape].map(code);
      return [...names, defaultOf(key), withCode(KEY_HELP[key])];
    }),
  ],
  commonFlags: () => flagRows(COMMON_FLAGS),
  connectionFlags: () => flagRows(CONNECTION_FLAGS),
  dotCommands: () => [
    ['Command', 'Description'],
    ...Object.values(DOT_COMMANDS).map(({ usage, help }) => [code(usage), withCode(help)]),
  ],
  routes: () => [
    ['Request', 'Description'],
    ...ROUTES.map(({ method, path, summary }) => {
      return [code(`${method} ${path}`), summary];
    }),
  ],
  limits: () => [
    ['Limit', 'Default', 'Minimum', 'Maximum', 'Description'],
    ...(Object.keys(NODE_LIMITS) as LimitName[]).map((name) => {
      const { default: value, min, max, unit } = NODE_LIMITS[name];
      const help = LIMIT_HELP[name];
      return [code(name), ...[value, min, max].map((one) => amount(one, unit)), help];
    }),
  ],
  settings: () => [
    ['Setting', 'Default', 'Minimum', 'Maximum', 'Description'],
    ...(Object.keys(SETTINGS) as SettingName[]).map((name) => {
      const { default: value, atBootstrap, min, max, help } = SETTINGS[name];
      const initial = name === 'patternBytes' ? RAISED_PATTERN_BYTES : (atBootstrap ?? value);
      return [code(name), ...[initial, min, max].map((one) => amount(one, unitOf(name))), help];
    }),
  ],
  sql: () => [
    ['Limit', 'Maximum'],
    [
      'Expression depth, where a chain of AND or OR can have any length',
      plain(EXPRESSION_DEPTH_MAX),
    ],
    ['Columns in a table, a result or a GROUP BY clause', plain(COLUMNS_MAX)],
    ['Terms in a compound SELECT (UNION, EXCEPT, INTERSECT)', plain(COMPOUND_TERMS_MAX)],
    ['Named parameters in a statement', plain(NAMED_PARAMETERS_MAX)],
    ['Different names in a statement × total length of its names', plain(NAME_WORK_MAX)],
    ['Triggers and cascading deletes that one statement can fire', plain(TRIGGERS_MAX)],
    [
      'Generated columns in a chain, where each uses the previous one',
      plain(GENERATED_COLUMNS_MAX),
    ],
    [
      "Expression depth of a column in such a chain × length of the table's longest chain",
      plain(GENERATED_DEPTH_MAX * GENERATED_COLUMNS_MAX),
    ],
    [
      `Tokens that references between generated columns expand to, in a table with more than ${GENERATED_COLUMNS_MAX} of them`,
      plain(GENERATED_EXPANSION_MAX),
    ],
  ],
};

function flagRows(flags: FlagSpecs): Row[] {
  const rows = Object.entries(flags).map(([name, spec]) => flagRow(name, spec));
  return [['Flag', 'Description'], ...rows];
}

/** A flag as it is typed, and its description. */
export function flagRow(name: string, spec: FlagSpec): Row {
  return [code(flagTitle(name, spec).trim()), withCode(flagDescription(name, spec))];
}

/** Help text with its flags and identifiers in code font. */
export function withCode(help: string): string {
  return help.replace(FLAG_OR_IDENTIFIER, (match) => (match.startsWith('`') ? match : code(match)));
}

/** The default of a key; empty if it has none or depends on other keys. */
function defaultOf(key: ConfigKey): string {
  if (key === 'sync') return code('durable');
  if (key === 'dataDir') return code('./data/node-<id>');
  if (key === 'checkpoint') {
    const { bytes, ms } = resolveConfig({}).checkpoint;
    return `${formatBytes(bytes)}, ${duration(ms)}`;
  }
  const value = resolveConfig({})[key];
  return typeof value === 'object' || value === undefined || value === ''
    ? ''
    : code(String(value));
}

/** A table as Markdown. */
export function markdown(rows: readonly Row[]): string {
  const [heading, ...rest] = rows;
  const lines = [heading!, heading!.map(() => '---'), ...rest];
  return lines.map((cells) => `| ${cells.map(escaped).join(' | ')} |`).join('\n');
}

function escaped(cell: string): string {
  return cell.replaceAll('|', '\\|');
}

function code(text: string): string {
  return `\`${text}\``;
}

function unitOf(name: string): string {
  if (/Bytes$/.test(name)) return 'bytes';
  return /Ms$/.test(name) ? 'ms' : 'count';
}

function amount(value: number, unit: string): string {
  if (unit === 'bytes') return exactBytes(value);
  return unit === 'ms' ? duration(value) : plain(value);
}

/** A rounded limit would be rejected when a reader copies it. */
function exactBytes(bytes: number): string {
  const forms = [formatBytes(bytes), `${bytes / 2 ** 20} MiB`, `${bytes / 2 ** 10} KiB`];
  const isExact = (text: string): boolean =>
    /^\d+(\.\d)? /.test(text) && parseAmount(text, 'bytes') === bytes;
  return forms.find(isExact) ?? `${bytes} B`;
}

function duration(ms: number): string {
  if (ms >= 3_600_000 && ms % 3_600_000 === 0) return `${ms / 3_600_000} h`;
  if (ms >= 60_000 && ms % 60_000 === 0) return `${ms / 60_000} min`;
  return ms >= 1000 && ms % 1000 === 0 ? `${ms / 1000} s` : `${ms} ms`;
}

function plain(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ',');
}
