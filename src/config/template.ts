/** The commented TOML file that `quorlite config init` writes. */
import { KEY_HELP } from './key-help.ts';
import { environmentName, flagName, KEY_SYNTAX } from './key-syntax.ts';
import { CONFIG_KEY_NAMES, type ConfigKey } from './keys.ts';
import { type LimitName, NODE_LIMITS } from './limits.ts';
import { LIMIT_HELP } from './limits-help.ts';

export interface TemplateValues {
  readonly id: number;
  readonly nodes: { readonly [id: number]: string };
  readonly secretRaft: string;
  readonly secretApi: string;
  /** Left at their defaults when absent. */
  readonly tls?: string | undefined;
  readonly listen?: string | undefined;
}

/** Example values for the keys that are commented out. */
const EXAMPLES: { readonly [K in ConfigKey]?: string } = {
  listen: '"127.0.0.1:4001"',
  listenRaft: '"127.0.0.1:5001"',
  advertise: '"http://127.0.0.1:4001"',
  storage: '"file"',
  sync: '"durable"',
  engine: '"sqlite"',
  extraEngines: '["sqljs"]',
  secretRaftAlternate: '"file:secret-raft-new"',
  secretApiAlternate: '"file:secret-api-new"',
  encryptionKey: '"none"',
  previousEncryptionKeys: '[]',
  tls: '"auto"',
  jwt: '{ jwksUrl = "https://id.example.com/jwks", issuer = "https://id.example.com", audience = "db" }',
  audit: '"off"',
  auditValues: 'false',
  role: '"voter"',
  observe: '["https://db.example.com"]',
  token: '"env:QUORLITE_TOKEN"',
  origins: '["https://app.example.com"]',
  console: 'true',
  expectExisting: 'false',
  autoHeal: 'true',
  foundWith: '[1, 2]',
  featureLevel: '7',
  leaderPriority: '0',
  readLeases: 'true',
  heartbeatMs: '150',
  electionMs: '1000',
  backup: '{ to = "./backups", cron = "0 3 * * *", keep = "30d" }',
  log: '"info"',
  tracing: '"./tracing.mjs"',
  logFormat: '"json"',
  logStatements: 'false',
  slowQueryMs: '1000',
  wakeMs: '60000',
  cpuMs: '30000',
};

/** Sets the required keys, and lists all others as comments. */
export function configTemplate(values: TemplateValues): string {
  const lines = [
    '# Configuration of one Quorlite node.',
    '# Precedence, highest first: flags, environment variables, this file, defaults.',
    '# All nodes of a cluster can share this file if QUORLITE_NODE_ID sets the ID of each.',
  ];
  for (const key of CONFIG_KEY_NAMES) {
    if (key === 'nodes' || key === 'checkpoint' || key === 'limits') continue;
    const flag = KEY_SYNTAX[key].flagAlias ?? flagName(key);
    lines.push('', `# ${KEY_HELP[key]}.`);
    lines.push(`# Flag --${flag}, environment variable ${environmentName(key)}.`);
    if (key === 'secretRaft' || key === 'secretApi') {
      lines.push('# Also accepts "file:PATH" or "env:NAME". Must be the same on all nodes.');
    }
    lines.push(keyLine(key, values));
  }
  lines.push('', `# ${KEY_HELP.nodes}.`, '[nodes]');
  for (const [id, url] of Object.entries(values.nodes)) lines.push(`${id} = "${url}"`);
  lines.push('', `# ${KEY_HELP.checkpoint}.`, '[checkpoint]');
  lines.push('# bytes = "8MiB"', '# ms = "60s"');
  lines.push('', `# ${KEY_HELP.limits}.`, '[limits]');
  for (const name of Object.keys(NODE_LIMITS) as LimitName[]) {
    const spec = NODE_LIMITS[name];
    lines.push(`# ${name} = ${spec.default}  # ${spec.unit}: ${LIMIT_HELP[name]}`);
  }
  return `${lines.join('\n')}\n`;
}

function keyLine(key: ConfigKey, values: TemplateValues): string {
  if ((key === 'tls' || key === 'listen') && values[key]) return `${key} = "${values[key]}"`;
  switch (key) {
    case 'id':
      return `id = ${values.id}`;
    case 'dataDir':
      return `# dataDir = "./data/node-${values.id}"`;
    case 'secretRaft':
    case 'secretApi':
      return `${key} = "${values[key]}"`;
    default:
      return `# ${key} = ${EXAMPLES[key] ?? '""'}`;
  }
}
