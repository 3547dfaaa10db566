/** Generates the command sections of docs/reference/cli.md from the command definitions. */
import { isDeepStrictEqual } from 'node:util';
import {
  type Command,
  type FlagSpec,
  type FlagSpecs,
  loadCommand,
} from '../../../src/tools/cli/command.ts';
import {
  CONNECTION_FLAGS,
  DATABASE_FLAGS,
  URL_DETAILS,
} from '../../../src/tools/cli/connection.ts';
import { wrap } from '../../../src/tools/cli/help.ts';
import { NODE_FLAGS } from '../../../src/tools/cli/node-flags.ts';
import { quorliteCommand } from '../../../src/tools/cli/quorlite.ts';
import { flagRow, markdown, type Row, withCode } from './tables.ts';

/** A command and the words that invoke it, such as `quorlite cluster add`. */
export interface NamedCommand {
  readonly path: string;
  readonly command: Command;
}

/** A command that can describe flags for other commands too. */
interface Home {
  readonly path: string;
  readonly rows: ReadonlyMap<string, Row>;
}

const COLUMNS = 120;

/** All commands below `parent`, each followed by its subcommands. */
export async function listCommands(
  parent: Command = quorliteCommand,
  parentPath: string = parent.name,
): Promise<NamedCommand[]> {
  const commands: NamedCommand[] = [];
  for (const entry of parent.commands ?? []) {
    const command = await loadCommand(entry);
    const path = `${parentPath} ${entry.name}`;
    commands.push({ path, command }, ...(await listCommands(command, path)));
  }
  return commands;
}

/** An index of the commands, followed by one section per command, as Markdown. */
export async function commandReference(): Promise<string> {
  const commands = await listCommands();
  const index = (quorliteCommand.commands ?? []).map(({ name, summary }) => {
    return [link(`quorlite ${name}`), withCode(summary)];
  });
  // A command that is available at two paths is documented at the top level.
  const isAlias = ({ path, command }: NamedCommand): boolean =>
    commands.some((one) => {
      const isTopLevel = one.path === `quorlite ${command.name}`;
      return isTopLevel && one.path !== path && one.command.run === command.run;
    });
  const homes = commands
    .filter((one) => !isAlias(one))
    .map(({ path, command }) => ({ path, rows: ownRows(command.flags ?? {}) }))
    .sort((a, b) => b.rows.size - a.rows.size);
  const sections = commands.flatMap(({ path, command }) => [
    `${'#'.repeat(path.split(' ').length)} ${path}`,
    ...(isAlias({ path, command })
      ? [`Same as ${link(`quorlite ${command.name}`)}.`]
      : commandBlocks(command, path, homes)),
  ]);
  return [markdown([['Command', 'Description'], ...index]), ...sections].join('\n\n');
}

function commandBlocks(command: Command, path: string, homes: readonly Home[]): string[] {
  const { summary, commands, flags = {}, argumentSyntax, examples = [] } = command;
  const subcommands = commands?.map(({ name }) => link(`${path} ${name}`, name)).join(', ');
  const database = flags['database'] === DATABASE_FLAGS['database'] && '[--database NAME]';
  const usage = [path, database, argumentSyntax].filter(Boolean).join(' ');
  // The page explains the URL argument once, under "Connection flags".
  const details = command.details?.replace(URL_DETAILS, '') ?? '';
  // Examples without a flag or a setting only repeat the usage line.
  const hasExamples = examples.some((example) => / -|=/.test(example));
  return [
    `${withCode(summary)}${subcommands ? `: ${subcommands}` : ''}.`,
    usage === path ? '' : fenced('text', [usage]),
    wrap(withCode(details), COLUMNS).join('\n'),
    ...flagBlocks(command, path, homes),
    hasExamples ? fenced('sh', examples) : '',
  ].filter(Boolean);
}

/** A table of flags, and links for the rest. Flags that commands share are described at the first of `homes`. */
function flagBlocks(command: Command, path: string, homes: readonly Home[]): string[] {
  const { flags = {}, argumentSyntax = '' } = command;
  const rows = ownRows(flags);
  const links: string[] = [];
  for (const home of homes) {
    if (home.path === path) break;
    const shared = [...rows.keys()].filter((name) => {
      return isDeepStrictEqual(rows.get(name), home.rows.get(name));
    });
    if (shared.length < 2) continue;
    links.push(`${flagList(shared)} as in ${link(home.path)}`);
    for (const name of shared) rows.delete(name);
  }
  const acceptsAll = (group: FlagSpecs): boolean => Object.keys(group).every((n) => n in flags);
  const nodeFlags = Object.keys(flags).filter((name) => isFrom(NODE_FLAGS, name, flags[name]!));
  if (acceptsAll(NODE_FLAGS)) links.push('all [node flags](#node-flags)');
  else if (nodeFlags.length > 0)
    links.push(`these [node flags](#node-flags): ${flagList(nodeFlags)}`);
  if (acceptsAll(CONNECTION_FLAGS) && !argumentSyntax.includes('URL…')) {
    links.push('the [connection flags](#connection-flags)');
  }
  return [
    rows.size > 0 ? markdown([['Flag', 'Description'], ...rows.values()]) : '',
    links.length > 0 ? `Accepts ${links.join(', and ')}.` : '',
  ];
}

/** The rows of the visible flags that have no section of their own on the page. */
function ownRows(flags: FlagSpecs): Map<string, Row> {
  const groups = [CONNECTION_FLAGS, DATABASE_FLAGS, NODE_FLAGS];
  const own = Object.entries(flags).filter(([name, spec]) => {
    return !spec.hidden && !groups.some((group) => isFrom(group, name, spec));
  });
  return new Map(own.map(([name, spec]) => [name, flagRow(name, spec)]));
}

function isFrom(group: FlagSpecs, name: string, spec: FlagSpec): boolean {
  return name in group && isDeepStrictEqual(flagRow(name, spec), flagRow(name, group[name]!));
}

function flagList(names: readonly string[]): string {
  return names.map((name) => `\`--${name}\``).join(', ');
}

function link(path: string, text: string = path): string {
  return `[\`${text}\`](#${path.replaceAll(' ', '-')})`;
}

function fenced(language: string, lines: readonly string[]): string {
  return [`\`\`\`${language}`, ...lines, '```'].join('\n');
}
