/**
 * The text syntax of each configuration key, for flags, environment variables and
 * TOML. Embedded nodes pass values directly and do not bundle this file.
 */
import type { ConfigKey } from './keys.ts';
import { type LimitName, NODE_LIMITS } from './limits.ts';
import { type AmountKind, parseAmount } from './units.ts';

interface Syntax {
  /** The placeholder in help texts. */
  readonly shape: string;
  /**
   * Parses a flag, variable or TOML string. Invalid input is returned unchanged, for the validation
   * to reject.
   */
  read(text: string): unknown;
}

export interface KeySyntax extends Syntax {
  /** An alternative flag name, without dashes. Help and documentation prefer it. */
  readonly flagAlias?: string;
}

const BOOLEAN: Syntax = {
  shape: 'true|false',
  read: (text) => {
    if (/^(true|1|yes|on)$/i.test(text)) return true;
    return /^(false|0|no|off)$/i.test(text) ? false : text;
  },
};
const COUNT = amount('N', 'plain');
const MS = amount('MS', 'ms');
const SECRET = verbatim('TEXT|file:PATH|env:NAME');
const URLS = list('URL,…', (text) => text);

export const KEY_SYNTAX: { readonly [K in ConfigKey]: KeySyntax } = {
  id: {
    shape: 'N|hostname',
    read: (text) => (text === 'hostname' ? text : COUNT.read(text)),
  },
  nodes: {
    shape: '1=URL,2=URL,…',
    read: readNodes,
  },
  listen: {
    shape: 'HOST:PORT|false',
    read: (text) => (text === 'false' ? false : text),
  },
  listenRaft: verbatim('HOST:PORT'),
  advertise: verbatim('URL'),
  dataDir: verbatim('DIR'),
  storage: verbatim('file|memory'),
  sync: verbatim('durable|interval:200ms|os'),
  engine: verbatim('sqlite|sqljs|FILE.wasm'),
  extraEngines: list('ENGINE,…', (text) => text),
  secretRaft: SECRET,
  secretRaftAlternate: SECRET,
  secretApi: verbatim('TEXT|file:PATH|env:NAME|none'),
  secretApiAlternate: SECRET,
  encryptionKey: verbatim('HEX|file:PATH|env:NAME|none'),
  previousEncryptionKeys: list('KEY,…', (text) => text),
  tls: {
    shape: 'auto|sha256:…|NAME=VALUE,…',
    read: readTls,
  },
  jwt: {
    shape: 'jwksUrl=URL,issuer=…,audience=…',
    read: readBackup,
  },
  audit: verbatim('off|admin|writes|all'),
  auditValues: BOOLEAN,
  role: verbatim('voter|learner'),
  observe: URLS,
  token: SECRET,
  wakeMs: MS,
  cpuMs: MS,
  origins: URLS,
  console: BOOLEAN,
  expectExisting: BOOLEAN,
  autoHeal: BOOLEAN,
  foundWith: {
    ...list('1,2', COUNT.read),
    flagAlias: 'bootstrap-with',
  },
  featureLevel: COUNT,
  leaderPriority: COUNT,
  readLeases: BOOLEAN,
  heartbeatMs: MS,
  electionMs: MS,
  checkpoint: record('bytes=8MiB,ms=60000', (name) =>
    name === 'bytes' || name === 'ms' ? name : null,
  ),
  backup: {
    shape: 'DIR|s3://…,NAME=VALUE,…',
    read: readBackup,
  },
  limits: record('NAME=N,…', limitKind),
  log: verbatim('LEVEL,FORMAT'),
  tracing: verbatim('FILE'),
  logFormat: verbatim('json|pretty'),
  logStatements: BOOLEAN,
  slowQueryMs: MS,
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

/** Parses `1=http://…,2=http://…` into URLs by node id. */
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

/** Parses `./backups,keep=7d,cron=0 3,15 * * *`. A comma is a separator only before `name=`. */
function readBackup(text: string): unknown {
  const members = text.split(/,\s*(?=[a-z][\w-]*\s*=)/i).map((part) => {
    const [, name = 'to', value = part] = /^([a-z][\w-]*)\s*=\s*(.*)$/is.exec(part) ?? [];
    return [
      name,
      /^(continuous|restoreIfEmpty|restoreRequired|restoreTokens)$/.test(name!)
        ? BOOLEAN.read(value)
        : value,
    ];
  });
  return Object.fromEntries(members);
}

/**
 * Parses `auto,allowPlain=true`, `sha256:…` or `cert=a.pem,key=a.key,peers=a,b`. A comma is a
 * separator only before `name=`.
 */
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

function verbatim(shape: string): Syntax {
  return { shape, read: (text) => text };
}

function amount(shape: string, kind: AmountKind): Syntax {
  return { shape, read: (text) => readAmount(text, kind) };
}

function readAmount(text: string, kind: AmountKind): unknown {
  const value = parseAmount(text, kind);
  return Number.isNaN(value) ? text : value;
}

/** `1,2,3`. */
function list(shape: string, read: (text: string) => unknown): Syntax {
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

/** `name=N,name=N`. `kindOf` returns null for an unknown name. */
function record(shape: string, kindOf: (name: string) => AmountKind | null): Syntax {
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
