/**
 * How each configuration key is written as flag, environment variable and TOML, with its help text. Programs give
 * values, so this is no part of their bundles.
 */
import type { ConfigKey } from './keys.ts';
import { type LimitName, NODE_LIMITS } from './limits.ts';
import { type AmountKind, parseAmount } from './units.ts';

/** How a value is written. */
interface Written {
  /** For help texts. */
  readonly shape: string;
  /** Text of a flag, a variable or a TOML string → value; text that makes no sense is given back for the check to refuse. */
  read(text: string): unknown;
}

/** One key. */
export interface KeyText extends Written {
  readonly help: string;
}

const BOOLEAN: Written = {
  shape: 'true|false',
  read: (text) => {
    if (/^(true|1|yes|on)$/i.test(text)) return true;
    return /^(false|0|no|off)$/i.test(text) ? false : text;
  },
};
const COUNT = amount('N', 'plain');
const MS = amount('MS', 'ms');
const SECRET = asItIs('TEXT|file:PATH|env:NAME');
const URLS = list('URL,…', (text) => text);

/** All keys. */
export const KEY_TEXTS: { readonly [K in ConfigKey]: KeyText } = {
  id: {
    shape: 'N|hostname',
    read: (text) => (text === 'hostname' ? text : COUNT.read(text)),
    help: "number of this node in nodes, or 'hostname' for its ordinal plus 1",
  },
  nodes: {
    shape: '1=URL,2=URL,…',
    read: readNodes,
    help: 'every configured member: number and URL of its single port',
  },
  listen: {
    shape: 'HOST:PORT|false',
    read: (text) => (text === 'false' ? false : text),
    help: 'where to bind (false: no socket)',
  },
  listenRaft: { ...asItIs('HOST:PORT'), help: 'a port of its own for the other nodes' },
  advertise: { ...asItIs('URL'), help: 'URL that others use to reach this node' },
  dataDir: { ...asItIs('DIR'), help: 'folder of the log and the checkpoints' },
  storage: { ...asItIs('file|memory'), help: 'memory keeps nothing: for tests and demos' },
  sync: { ...asItIs('durable|interval:200ms|os'), help: 'when a write counts as stored' },
  engine: { ...asItIs('sqlite|sqljs'), help: 'SQL engine, equal on all nodes' },
  secretRaft: { ...SECRET, help: 'authenticates nodes to each other' },
  secretApi: { ...SECRET, help: 'the all-powerful API token' },
  tls: {
    shape: 'auto|sha256:…|NAME=VALUE,…',
    read: readTls,
    help: "encryption: auto for the cluster's own certificates, or cert, key, ca, peers",
  },
  jwt: {
    shape: 'jwksUrl=URL,issuer=…,audience=…',
    read: readBackup,
    help: 'accept JWTs of an identity provider',
  },
  audit: { ...asItIs('off|admin|writes|all'), help: 'log who did what' },
  auditValues: { ...BOOLEAN, help: 'with parameters and literals' },
  role: { ...asItIs('voter|learner'), help: 'learners follow without voting' },
  observe: {
    ...URLS,
    help: 'follow this cluster from outside, as an observer: local reads, no vote',
  },
  token: { ...SECRET, help: 'what an observer shows to the cluster' },
  wakeMs: {
    ...MS,
    help: 'a learner in a Durable Object sleeps, and is woken at most this often (0: never sleeps)',
  },
  origins: { ...URLS, help: 'origins that may call from a browser' },
  console: { ...BOOLEAN, help: 'serve the console at /' },
  expectExisting: { ...BOOLEAN, help: 'never found a new cluster' },
  autoHeal: {
    ...BOOLEAN,
    help: 'set damaged data aside and join anew, when the other nodes are a majority',
  },
  foundWith: {
    ...list('1,2', COUNT.read),
    help: 'found with fewer than all nodes: two clusters become possible',
  },
  featureLevel: {
    ...COUNT,
    help: 'the cluster shall not go beyond this feature level, so that older releases can come back',
  },
  heartbeatMs: { ...MS, help: 'pause between heartbeats of the leader' },
  electionMs: {
    ...MS,
    help: 'silence after which a follower stands for election (to twice this)',
  },
  checkpoint: {
    ...record('bytes=8MiB,ms=60000', (name) => (name === 'bytes' || name === 'ms' ? name : null)),
    help: 'how much log, and time, between checkpoints',
  },
  backup: {
    shape: 'DIR|s3://…,NAME=VALUE,…',
    read: readBackup,
    help: 'where backups go, and their options, such as publicKey, cron, keep',
  },
  limits: {
    ...record('NAME=N,…', limitKind),
    help: "this node's queues, bodies, sockets and deadlines",
  },
  log: {
    ...asItIs('LEVEL,FORMAT'),
    help: 'level (debug, info, warn, error, silent) and format (json, pretty)',
  },
  tracing: { ...asItIs('FILE'), help: 'module that sets up OpenTelemetry and exports tracing' },
  logFormat: { ...asItIs('json|pretty'), help: 'how log lines are written' },
  logStatements: { ...BOOLEAN, help: 'log every statement' },
  slowQueryMs: { ...MS, help: 'log statements slower than this' },
};

/** `dataDir` → `data-dir`. */
export function flagName(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/** `dataDir` → `QUORLITE_DATA_DIR`; `id` is `QUORLITE_NODE_ID`. */
export function environmentName(key: ConfigKey): string {
  if (key === 'id') return 'QUORLITE_NODE_ID';
  return `QUORLITE_${flagName(key).toUpperCase().replaceAll('-', '_')}`;
}

/** `1=http://…,2=http://…`: number → URL. */
export function readNodes(text: string): unknown {
  const nodes: { [id: string]: string } = {};
  for (const part of text.split(',')) {
    const cut = part.indexOf('=');
    if (cut < 1) return text;
    const id = part.slice(0, cut).trim();
    if (Object.hasOwn(nodes, id)) return text;
    nodes[id] = part.slice(cut + 1).trim();
  }
  return nodes;
}

/** `./backups,keep=7d,cron=0 3,15 * * *`: a comma parts members only before a name. */
function readBackup(text: string): unknown {
  const members = text.split(/,\s*(?=[a-z][\w-]*\s*=)/i).map((part) => {
    const [, name = 'to', value = part] = /^([a-z][\w-]*)\s*=\s*(.*)$/is.exec(part) ?? [];
    return [name, name === 'continuous' || name === 'restoreIfEmpty' ? BOOLEAN.read(value) : value];
  });
  return Object.fromEntries(members);
}

/** `auto,allowPlain=true`, `sha256:…`, `cert=a.pem,key=a.key,peers=a,b`: a comma parts members only before a name. */
function readTls(text: string): unknown {
  const members: { [name: string]: unknown } = {};
  for (const part of text.split(/,\s*(?=[a-z]\w*\s*=)/i)) {
    const [, name, value = ''] = /^([a-z]\w{0,15})\s*=\s*(.*)$/is.exec(part) ?? [];
    if (name === 'auto' || name === 'allowPlain') members[name] = BOOLEAN.read(value);
    else if (name !== undefined) members[name] = value;
    else if (part === 'auto') members['auto'] = true;
    else if (part.startsWith('sha256:')) members['fingerprint'] = part;
    else return text;
  }
  return members;
}

function asItIs(shape: string): Written {
  return { shape, read: (text) => text };
}

function amount(shape: string, kind: AmountKind): Written {
  return { shape, read: (text) => readAmount(text, kind) };
}

function readAmount(text: string, kind: AmountKind): unknown {
  const value = parseAmount(text, kind);
  return Number.isNaN(value) ? text : value;
}

/** `1,2,3`. */
function list(shape: string, read: (text: string) => unknown): Written {
  return {
    shape,
    read: (text) =>
      text
        .split(',')
        .map((part) => part.trim())
        .filter((part) => part !== '')
        .map(read),
  };
}

/** `name=N,name=N`; `kindOf` is null for a name that there is not. */
function record(shape: string, kindOf: (name: string) => AmountKind | null): Written {
  return {
    shape,
    read: (text) => {
      const numbers: { [name: string]: unknown } = {};
      for (const part of text.split(',')) {
        const [before, ...rest] = part.split('=');
        if (rest.length === 0) return text;
        const name = before!.trim();
        const kind = kindOf(name);
        numbers[name] = kind === null ? rest.join('=') : readAmount(rest.join('=').trim(), kind);
      }
      return numbers;
    },
  };
}

function limitKind(name: string): AmountKind | null {
  if (!Object.hasOwn(NODE_LIMITS, name)) return null;
  const { unit } = NODE_LIMITS[name as LimitName];
  return unit === 'bytes' || unit === 'ms' ? unit : 'plain';
}
