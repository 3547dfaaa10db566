/** `quorlite config`: creates, validates, shows and reloads a node's configuration. */

import { randomBytes } from 'node:crypto';
import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { addressOfUrl, isLoopback } from '../../config/address.ts';
import { KEY_HELP } from '../../config/key-help.ts';
import { KEY_SYNTAX } from '../../config/key-syntax.ts';
import type { ConfigKey } from '../../config/keys.ts';
import { flagLayer, isTable } from '../../config/layers.ts';
import { checkProtections } from '../../config/protections.ts';
import type { Reloaded } from '../../config/reload.ts';
import { showConfig } from '../../config/show.ts';
import { configTemplate, type TemplateValues } from '../../config/template.ts';
import { resolveNodeConfig } from '../../runtime/servers/config.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import type { Command, Definition, Invocation } from './command.ts';
import { CONNECTION_FLAGS, targetOf } from './connection.ts';
import { AUTO_TLS_FLAG, DEFAULT_FILE, loadConfig, NODE_FLAGS, wantsAutoTls } from './node-flags.ts';
import { createNodeRequest } from './survey/node-request.ts';
import { printTable } from './table.ts';
import { quoted, refuseFlags } from './usage.ts';

const initCommand: Command = {
  name: 'init',
  summary: 'Write a commented configuration file with new random secrets',
  argumentSyntax: `[FILE]`,
  flags: {
    id: { type: 'integer', help: 'ID of this node', defaultText: '1' },
    nodes: { type: 'text', placeholder: KEY_SYNTAX.nodes.shape, help: KEY_HELP.nodes },
    tls: AUTO_TLS_FLAG,
    stdout: { type: 'boolean', help: 'Print the configuration instead of writing a file' },
    force: { type: 'boolean', help: 'Overwrite an existing file, including its secrets' },
  },
  details: `FILE defaults to ${DEFAULT_FILE} and is readable only by its owner. All nodes of a cluster need the same secrets, so
copy the file to each node and change id.`,
  examples: [
    'quorlite config init',
    'quorlite config init node.toml --tls auto --nodes 1=https://10.0.0.1:4001,2=https://10.0.0.2:4001,3=https://10.0.0.3:4001',
  ],
  run: init,
};

const checkCommand: Command = {
  name: 'check',
  summary: 'Validate a configuration, including environment variables and flags',
  argumentSyntax: '[FILE]',
  flags: NODE_FLAGS,
  examples: ['quorlite config check quorlite.toml'],
  run: check,
};

const showCommand: Command = {
  name: 'show',
  summary: 'Show the effective configuration and the source of each value, with secrets redacted',
  argumentSyntax: '[FILE]',
  flags: NODE_FLAGS,
  examples: ['quorlite config show quorlite.toml', 'QUORLITE_SYNC=os quorlite config show --json'],
  run: show,
};

const reloadCommand: Command = {
  name: 'reload',
  summary: 'Reload the configuration of running nodes',
  argumentSyntax: '[URL…]',
  flags: CONNECTION_FLAGS,
  details: `Each listed node rereads its own configuration file, as it does on SIGHUP. If a node rejects its file, it keeps its
current configuration, and the remaining nodes are not reloaded. The URL defaults to QUORLITE_URL, then to
http://127.0.0.1:4001.`,
  examples: [
    'quorlite config reload',
    'quorlite config reload http://10.0.0.1:4001 http://10.0.0.2:4001',
  ],
  run: reload,
};

async function reload(invocation: Invocation): Promise<void> {
  const { output, positionals } = invocation;
  const target = targetOf(invocation, positionals);
  const ask = await createNodeRequest(target);
  for (const url of target.urls) {
    const response = await ask(url, '/v1/config/reload', 'POST').catch((error: QuorliteError) => {
      throw error.code === 'NO_QUORUM'
        ? error
        : amendError(error, { message: `${url} was not reloaded: ${error.message}` });
    });
    const { applied, needRestart } = JSON.parse(response) as Reloaded;
    const waiting =
      needRestart.length > 0 ? `; restart required for: ${needRestart.join(', ')}` : '';
    const text = `${url}: applied ${applied.join(', ') || 'no changes'}${waiting}`;
    output.line(output.json ? JSON.stringify({ url, applied, needRestart }) : text);
  }
}

export const configCommand: Definition = {
  commands: [initCommand, checkCommand, showCommand, reloadCommand],
};

async function init({ flags, positionals, output }: Invocation): Promise<void> {
  const given = flagLayer({ nodes: flags.text('nodes') }).values['nodes'];
  const secure = wantsAutoTls(flags);
  const alone = { 1: `${secure ? 'https' : 'http'}://127.0.0.1:4001` };
  const values = {
    id: flags.integer('id') ?? 1,
    nodes: (given as { [id: number]: string } | undefined) ?? alone,
    secretRaft: randomBytes(24).toString('base64url'),
    secretApi: randomBytes(24).toString('base64url'),
  };
  const { fingerprint, ...more } = secure ? await withAutoTls(values) : { fingerprint: undefined };
  const text = configTemplate({ ...values, ...more });
  const pin = `TLS fingerprint for clients: ${fingerprint}`;
  if (flags.on('stdout')) {
    refuseFlags(flags, ['force'], 'with --stdout');
    await output.write(text);
    if (secure) output.note(pin);
    return;
  }
  const file = positionals[0] ?? DEFAULT_FILE;
  writeNew(file, text, flags.on('force'));
  output.result({ file, fingerprint }, () => {
    output.line(`wrote ${file}, with new secrets`);
    if (secure) output.line(pin);
    output.line(
      `next: quorlite config check ${quoted(file)} && quorlite serve --config ${quoted(file)}`,
    );
  });
}

/** With secrets and TLS, a node may listen on all interfaces. Throws `CONFIG_INVALID`. */
async function withAutoTls(
  values: TemplateValues,
): Promise<Pick<TemplateValues, 'tls' | 'listen'> & { readonly fingerprint: string }> {
  const { host, port } = addressOfUrl(resolveNodeConfig({ ...values, tls: 'auto' }).advertise);
  const { deriveAuthority } = await import('../../runtime/tls/authority.ts');
  const { fingerprint } = await deriveAuthority(values.secretRaft);
  const everywhere = host.includes(':') ? '[::]' : '0.0.0.0';
  return {
    tls: 'auto',
    listen: isLoopback(host) ? undefined : `${everywhere}:${port}`,
    fingerprint,
  };
}

function writeNew(file: string, text: string, force: boolean): void {
  try {
    writeFileSync(file, text, { mode: 0o600, flag: force ? 'w' : 'wx' });
  } catch (error) {
    const [problem, hint] = whyUnwritable(error as NodeJS.ErrnoException, file);
    throw new QuorliteError('CONFIG_INVALID', `${file} ${problem}`, { hint, cause: error });
  }
}

function whyUnwritable(error: NodeJS.ErrnoException, file: string): [string, string?] {
  if (error.code === 'EISDIR' || (error.code === 'EEXIST' && statSync(file).isDirectory())) {
    return ['is a directory', `specify a file, such as ${quoted(join(file, DEFAULT_FILE))}`];
  }
  if (error.code === 'EEXIST') return ['already exists', 'add --force to overwrite it'];
  if (error.code === 'ENOENT')
    return ['cannot be written: its directory does not exist', 'create the directory first'];
  return [`cannot be written: ${error.message}`];
}

async function check(invocation: Invocation): Promise<void> {
  const { resolved, file } = load(invocation);
  checkProtections(resolved);
  if (resolved.backup !== null) {
    const { setUpBackups } = await import('../../runtime/servers/backup-setup.ts');
    (await setUpBackups(resolved.backup)).openStore({ strict: true });
  }
  if (resolved.tls)
    await (await import('../../runtime/tls/secure-driver.ts')).openNodeTls(resolved);
  const { output } = invocation;
  const { warnings } = resolved;
  output.result({ ok: true, file, warnings }, () => {
    for (const warning of warnings) {
      output.line(`${output.paint('warn', 'warning')} ${warning}`);
    }
    const members = resolved.nodes.length === 1 ? '(single node)' : `of ${resolved.nodes.length}`;
    output.line(`${output.paint('good', 'ok')} node ${resolved.id} ${members}`);
  });
}

async function show(invocation: Invocation): Promise<void> {
  const { config, resolved, origins, members } = load(invocation);
  const { output } = invocation;
  const shown = showConfig(resolved, origins, members);
  const json = Object.fromEntries(shown.map(({ key, value, origin }) => [key, { value, origin }]));
  output.result(json, () => {
    const rows = shown
      .filter(({ key }) => !isTable(key))
      .map(({ key, value, origin }) => {
        const set = origin !== 'default';
        const style = (text: string) => output.paint(set ? 'accent' : 'dim', text);
        const from = [kindOfOrigin(origin), referenceOf(config[key as ConfigKey])].join('');
        return [set ? style(key) : key, plain(value), style(from)];
      });
    printTable(output, ['key', 'value', 'from'], rows);
  });
}

/** Adds "file" to origins such as `quorlite.toml:12`. Other origins already name their kind. */
function kindOfOrigin(origin: string): string {
  return /^(default$|flag --|environment QUORLITE_)/.test(origin) ? origin : `file ${origin}`;
}

/** Shows the `file:` or `env:` reference of a secret. */
function referenceOf(given: unknown): string {
  return typeof given === 'string' && /^(file|env):/.test(given) ? `, ${given}` : '';
}

/** Also accepts the file as a positional argument. */
function load({ flags, positionals, env }: Invocation): ReturnType<typeof loadConfig> {
  const file = positionals[0];
  if (file === undefined) return loadConfig(flags, env);
  return loadConfig(
    { ...flags, text: (name) => (name === 'config' ? file : flags.text(name)) },
    env,
  );
}

function plain(value: unknown): string {
  if (value === null) return '-';
  return typeof value === 'string' ? value : JSON.stringify(value);
}
