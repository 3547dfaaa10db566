/**
 * Derives commands, variables, volumes and probes from the files in `deploy`, as Kubernetes,
 * Compose, Fly.io and systemd would.
 */
import { parse as parseToml } from 'smol-toml';
import { parse, parseAllDocuments } from 'yaml';
import { deployFile, type Environment, type Image } from './image.ts';

/** An HTTP request from outside, or a command inside the container. */
export type Probe = { scheme: string; port: number; path: string } | readonly string[];

/** One container or service. */
export interface Workload {
  /** Its DNS name. */
  readonly name: string;
  /** Default: the part of `name` before the first dot. */
  readonly hostname?: string;
  readonly command: readonly string[];
  readonly env: Environment;
  readonly workdir: string;
  /** The only folder that it can write. */
  readonly volume: string;
  /** Files in `/etc/quorlite`. */
  readonly files?: Environment;
  /** Flags that an operator's commands need there. */
  readonly flags?: readonly string[];
  readonly probes: readonly Probe[];
  readonly graceSeconds: number;
}

/** The workload of node `id`. */
export type Platform = (id: number, image: Image) => Workload;

/** The secrets that the guide tells an operator to create. */
export const SECRETS = {
  QUORLITE_SECRET_RAFT: '6f1d0c9be2a84f7d93b5c0a17e48d2f6b3a9c5e1',
  QUORLITE_SECRET_API: 'c47a90e3d15b48f2a6e80d3b79c1f5a2',
};

/** The secrets of the platforms that require an encryption key. */
const SECRETS_WITH_KEY: Environment = { ...SECRETS, QUORLITE_ENCRYPTION_KEY: '5e'.repeat(32) };

/** The objects of the manifests for standalone servers, and for an application that embeds its node. */
export const [MANIFEST, EMBEDDED_MANIFEST] = [
  objectsOf('kubernetes/quorlite.yaml'),
  objectsOf('embedded/kubernetes.yaml'),
];

function objectsOf(path: string) {
  return parseAllDocuments(deployFile(path)).map((one) => one.toJS());
}

/** A pod of the StatefulSet of standalone servers. */
export const kubernetes: Platform = (id, image) => podOf(MANIFEST, id, image);

/** A pod of a manifest's StatefulSet. `configMaps` has the data of those that exist, by name. */
export function podOf(
  [{ metadata, spec }]: typeof MANIFEST,
  id: number,
  image: Image,
  configMaps: { readonly [name: string]: Environment } = {},
): Workload {
  const [container] = spec.template.spec.containers;
  const pod = `${metadata.name}-${id - 1}`;
  const fields: Environment = { 'metadata.name': pod, 'metadata.namespace': 'shop' };
  const env: Record<string, string> = { ...image.env, ...(container.envFrom && SECRETS) };
  for (const { name, value, valueFrom } of container.env) {
    const reference = valueFrom?.configMapKeyRef;
    if (reference) {
      const data = configMaps[reference.name];
      if (data || !reference.optional) env[name] = data![reference.key]!;
      continue;
    }
    env[name] = valueFrom
      ? (fields[valueFrom.fieldRef?.fieldPath] ?? SECRETS_WITH_KEY[valueFrom.secretKeyRef.key]!)
      : String(value).replace(/\$\((\w+)\)/g, (whole, earlier) => env[earlier] ?? whole);
  }
  return {
    name: `${pod}.${spec.serviceName}.shop.svc`,
    command: [...(container.command ?? image.entrypoint), ...(container.args ?? image.cmd)],
    env,
    workdir: image.workdir,
    volume: container.volumeMounts[0].mountPath,
    probes: [container.livenessProbe.httpGet, container.readinessProbe.httpGet],
    graceSeconds: spec.template.spec.terminationGracePeriodSeconds,
  };
}

/** A service of the Compose file. `dotEnv` is the content of `.env`. */
export function composeService(name: string, image: Image, dotEnv: Environment): Workload {
  const text = deployFile('compose/compose.yaml').replace(
    /\$\{(\w+):(?:-(.*?)|\?.*?)\}/g,
    (_, key, otherwise = '') => dotEnv[key] ?? otherwise,
  );
  const service = parse(text, { merge: true }).services[name];
  const variables = Object.entries(service.environment).map(([key, value]) => [
    key,
    `${value ?? ''}`,
  ]);
  return {
    name,
    command: [...image.entrypoint, ...(service.command ?? image.cmd)],
    env: { ...image.env, ...Object.fromEntries(variables) },
    workdir: image.workdir,
    volume: service.volumes?.[0].split(':')[1] ?? image.workdir,
    // Podman splits the command at every space, also within an argument.
    probes: service.healthcheck ? [service.healthcheck.test.slice(1).join(' ').split(' ')] : [],
    graceSeconds: Number.parseInt(service.stop_grace_period, 10),
  };
}

/** A node of the Compose file. */
export const compose: Platform = (id, image) =>
  composeService(`node${id}`, image, SECRETS_WITH_KEY);

interface FlyConfig {
  readonly env: Environment;
  readonly kill_timeout: number;
  readonly mounts: readonly [{ destination: string }];
  readonly checks: { ready: { protocol: string; port: number; path: string } };
}

/** An app on Fly.io, with the secrets from the guide. */
export const fly: Platform = (id, image) => {
  const config = parseToml(deployFile('fly/fly.toml')) as unknown as FlyConfig;
  const { protocol, port, path } = config.checks.ready;
  const [, nodes] = /^nodes=(.*)/m.exec(deployFile('../docs/guides/containers.md'))!;
  const place = { QUORLITE_NODE_ID: String(id), QUORLITE_NODES: nodes! };
  return {
    name: `shop-db-${id}.internal`,
    command: [...image.entrypoint, ...image.cmd],
    env: { ...image.env, ...config.env, ...SECRETS_WITH_KEY, ...place },
    workdir: image.workdir,
    volume: config.mounts[0].destination,
    probes: [{ scheme: protocol.toUpperCase(), port, path }],
    graceSeconds: config.kill_timeout,
  };
};

/** The Fly.io configuration of the application that embeds its node. */
export const EMBEDDED_FLY = parseToml(deployFile('embedded/fly.toml')) as unknown as FlyConfig & {
  readonly app: string;
  readonly kill_signal: string;
  readonly primary_region: string;
  readonly deploy: object;
  readonly http_service: {
    internal_port: number;
    checks: readonly [{ path: string; interval: string; timeout: string }];
  };
};

/** The Machine of that application in `region`. `secrets` are set besides the usual ones. */
export function machineIn(region: string, image: Image, secrets: Environment): Workload {
  const { app, env, mounts, http_service, kill_timeout } = EMBEDDED_FLY;
  const place = { FLY_APP_NAME: app, FLY_REGION: region };
  return {
    name: `${region}.${app}.internal`,
    hostname: '148ed193b95e89',
    command: [...image.entrypoint, ...image.cmd],
    env: { ...image.env, ...env, ...SECRETS_WITH_KEY, ...secrets, ...place },
    workdir: image.workdir,
    volume: mounts[0].destination,
    probes: [
      { scheme: 'HTTP', port: http_service.internal_port, path: http_service.checks[0].path },
    ],
    graceSeconds: kill_timeout,
  };
}

/** A setting of the systemd unit. */
export function unitSetting(name: string): string {
  return new RegExp(`^${name}=(.*)`, 'm').exec(deployFile('systemd/quorlite.service'))![1]!;
}

/** The unit on a machine that has the image's files. A unit has no probe: the guide waits for `/readyz`. */
export const systemd: Platform = (id) => ({
  name: `db${id}.example.com`,
  command: unitSetting('ExecStart').split(' '),
  env: { PATH: '/usr/bin' },
  workdir: unitSetting('WorkingDirectory'),
  volume: `/var/lib/${unitSetting('StateDirectory')}`,
  files: {
    'quorlite.toml': deployFile('systemd/quorlite.toml')
      .replace('id = 1', `id = ${id}`)
      .replace('//db1', `//db${id}`),
    'secret-raft': `${SECRETS.QUORLITE_SECRET_RAFT}\n`,
    'secret-api': `${SECRETS.QUORLITE_SECRET_API}\n`,
  },
  flags: [
    '--tls',
    'auto=true,secret=file:/etc/quorlite/secret-raft',
    '--token',
    'file:/etc/quorlite/secret-api',
  ],
  probes: [{ scheme: 'HTTPS', port: 4001, path: '/readyz' }],
  graceSeconds: Number(unitSetting('TimeoutStopSec')),
});
