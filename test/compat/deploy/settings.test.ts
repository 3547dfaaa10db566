/**
 * Settings in `deploy` whose absence would show only under a running systemd or container engine.
 */
import { parse } from 'smol-toml';
import { expect, test } from 'vitest';
import { deployFile, type Image } from './image.ts';
import { composeService, unitSetting } from './platforms.ts';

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
