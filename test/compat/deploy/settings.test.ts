/**
 * Settings in `deploy` whose absence would show only on the real platform.
 */
import { parse } from 'smol-toml';
import { describe, expect, test } from 'vitest';
import { deployFile, type Image } from './image.ts';
import {
  composeService,
  EMBEDDED_FLY,
  EMBEDDED_MANIFEST,
  MANIFEST,
  unitSetting,
} from './platforms.ts';

const guide = (name: string): string => deployFile(`../docs/guides/${name}.md`);

test("the TOML file sets dataDir, because an operator's doctor, recover and restore do not read the unit", () => {
  const { dataDir } = parse(deployFile('systemd/quorlite.toml'));
  expect(dataDir).toBe(`/var/lib/${unitSetting('StateDirectory')}/node`);
  expect(guide('production')).toContain(`dataDir = "${dataDir}"`);
  expect(deployFile('systemd/quorlite.service')).not.toMatch(/^Environment/m);
});

test('the unit always restarts, because systemd treats a node killed by an early SIGHUP as a clean exit', () => {
  expect(unitSetting('Restart')).toBe('always');
});

test('the unit waits for the shared backup directory, may write to it, and starts without it', () => {
  const [, folder] = /^backup = \{ to = "(.*?)"/m.exec(guide('production'))!;
  expect(unitSetting('ReadWritePaths')).toBe(`-${folder}`);
  expect(unitSetting('After').split(' ')).toContain('remote-fs.target');
});

test.each(['containers', 'production'])(
  "%s.md installs a package that the unit's user can read, whatever the umask of root",
  (name) => {
    const installs = guide(name).match(/(\(umask 022; )?npm install -g/g);
    expect(new Set(installs)).toEqual(new Set(['(umask 022; npm install -g']));
  },
);

test('QUORLITE_EXPECT_EXISTING is passed from .env to the Compose nodes', () => {
  const key = 'QUORLITE_EXPECT_EXISTING';
  const image: Image = { root: '', user: '', workdir: '', env: {}, entrypoint: [], cmd: [] };
  expect(composeService('node1', image, {}).env[key]).toBe('false');
  expect(composeService('node1', image, { [key]: 'true' }).env[key]).toBe('true');
});

describe.each([
  ['standalone servers', MANIFEST],
  ['embedded nodes', EMBEDDED_MANIFEST],
])('the Kubernetes manifest for %s', (_, [set, names, service, budget]) => {
  const { labels } = set.spec.template.metadata;
  const pod = set.spec.template.spec;

  test('lets pods find each other before they are ready, and allows only one eviction', () => {
    expect(set.spec).toMatchObject({
      podManagementPolicy: 'Parallel',
      serviceName: names.metadata.name,
      updateStrategy: { type: 'OnDelete' },
    });
    expect(names.spec).toMatchObject({ publishNotReadyAddresses: true, selector: labels });
    expect(budget.spec).toEqual({ maxUnavailable: 1, selector: { matchLabels: labels } });
  });

  test('routes to the port whose readiness is probed', () => {
    const [{ port, targetPort = port }] = service.spec.ports;
    expect(service.spec.selector).toEqual(labels);
    expect(targetPort).toBe(pod.containers[0].readinessProbe.httpGet.port);
  });

  test('puts the voters on three machines', () => {
    expect(pod.topologySpreadConstraints[0]).toMatchObject({
      topologyKey: 'kubernetes.io/hostname',
      maxSkew: 1,
      minDomains: 3,
      whenUnsatisfiable: 'DoNotSchedule',
      labelSelector: { matchLabels: labels },
    });
  });

  test('has the names that rollout.sh uses', () => {
    const script = deployFile('kubernetes/rollout.sh');
    expect(script).toContain(`get statefulset ${set.metadata.name} `);
    expect(script).toContain(`get poddisruptionbudget ${budget.metadata.name} `);
    expect(script).toContain(`"app=${labels.app},`);
  });
});

test('standalone servers on Fly.io are in three regions', () => {
  const [, regions] = /^for region in (.*); do$/m.exec(guide('containers'))!;
  expect(new Set(regions!.split(' ')).size).toBe(3);
  expect(guide('containers')).toContain('--primary-region $region');
});

test('embedded nodes on Fly.io are in three regions, and stop only one at a time', () => {
  const regions = EMBEDDED_FLY.env['INSTANCES']!;
  expect(new Set(regions.split(',')).size).toBe(3);
  expect(regions.split(',')).toContain(EMBEDDED_FLY.primary_region);
  expect(guide('embedded-cluster')).toContain(`count 3 --region ${regions} --max-per-region 1`);
  expect(EMBEDDED_FLY).toMatchObject({
    kill_signal: 'SIGTERM',
    deploy: { strategy: 'rolling', max_unavailable: 1 },
    http_service: { auto_stop_machines: 'off' },
  });
});

test('an embedded instance on Fly.io drains for longer than a health check takes to fail', () => {
  const [{ interval, timeout }] = EMBEDDED_FLY.http_service.checks;
  const checkSeconds = Number.parseInt(interval, 10) + Number.parseInt(timeout, 10);
  expect(Number(EMBEDDED_FLY.env['DRAIN_MS'])).toBeGreaterThan(checkSeconds * 1000);
});
