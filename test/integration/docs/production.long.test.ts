/**
 * Runs the commands of "Run it in production" on three servers and a workstation, which are network
 * namespaces. They share a file system, so the page's absolute paths are mapped into test
 * directories; nothing else is changed. The systemd step is skipped, because it would change this
 * machine.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import {
  type Machine,
  makeNetwork,
  type Place,
  Script,
  whyNoNamespaces,
} from '../../support/namespaces.ts';
import { eventually, MAIN } from '../../support/process-cluster.ts';
import { works } from '../../support/small-disk.ts';
import { ROOT } from '../../support/source.ts';
import { scratch } from '../../support/tls.ts';

const blocks = fencedBlocks('docs/guides/production.md').map(({ code }) => code);
const [secrets = '', paste, start, ...atDesk] = blocks.filter(
  (code) => !/useradd|systemctl/.test(code),
);
const missing = whyNoNamespaces();
const NOTE = 'the first note';

/** A packet sniffer that prints each of its arguments that it sees in a packet. */
const LISTEN = `python3 -uc '
import socket, sys
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))
print("listening")
while True:
    packet = wire.recv(1 << 17)
    for text in sys.argv[1:]:
        if text.encode() in packet: print("seen:", text)
'`;

/** Creates the layout of `npm install -g`, and an empty working directory. */
function install(root: string): Required<Place> {
  const cwd = join(root, 'desk');
  for (const folder of ['desk', 'bin', 'lib/node_modules', 'backups']) {
    mkdirSync(join(root, folder), { recursive: true });
  }
  symlinkSync(ROOT, join(root, 'lib/node_modules/quorlite'));
  symlinkSync(MAIN, join(root, 'bin/quorlite'));
  const PATH = `${root}/bin:${process.env['PATH']}`;
  return {
    cwd,
    env: { PATH, HOME: root, npm_config_prefix: root, npm_config_update_notifier: 'false' },
  };
}

/** Queries the Prometheus server that the page starts. */
async function ask(desk: Machine, query: string): Promise<string> {
  const curl =
    'sleep 0.5; curl -s 127.0.0.1:9091/api/v1/query --data-urlencode "query=$QUERY" || true';
  return new Script(desk, curl, { env: { QUERY: query } }).done();
}

test.skipIf(missing !== '')(
  `the page gives an encrypted cluster, a read-only token, a backup and a dashboard ${missing}`,
  { timeout: 180_000 },
  async ({ skip }) => {
    ensureBuilt();
    const root = scratch();
    const place = install(root);
    const { desk, servers } = await makeNetwork(3);
    const wire = new Script(desk, `${LISTEN} '${NOTE}' Bearer quorlite_raft sent-plain`);
    await wire.says(/listening/);

    const lines = (await new Script(desk, secrets, place).done()).match(/^\d .*\n/gm)!;
    async function startServer(i: number): Promise<Script> {
      const text = `${paste}\n${start}`
        .replace(/\/(etc|var\/lib)\/quorlite/g, `${root}/server-${i}$&`)
        .replaceAll('/mnt/backups', `${root}/backups`);
      const server = new Script(servers[i]!, text, { env: place.env, cwd: root });
      server.child.stdin.write(lines[i]!);
      await server.says(/^ready https:/m);
      return server;
    }
    const running = await Promise.all([0, 1, 2].map(startServer));

    // The last command runs forever.
    const commands = atDesk.join('\n').split('\n');
    const prometheus = commands.pop()!;
    const output = await new Script(desk, commands.join('\n'), place).done();
    expect(output).toContain(NOTE);
    expect(output).toContain('FORBIDDEN');
    expect(output).toContain('refused, as it should be');
    expect(output).toContain('3 of 3');
    expect(readdirSync(join(root, 'backups'))).not.toEqual([]);

    // "A node lost its disk."
    await running[0]!.kill();
    rmSync(join(root, 'server-0'), { recursive: true });
    await startServer(0);
    const token = readFileSync(join(place.cwd, 'reports.token'), 'utf8').trim();
    const read = `quorlite sql https://10.0.0.1:4001 --tls ca=monitoring/ca.pem --token ${token} -c 'SELECT * FROM notes'`;
    expect(await new Script(desk, read, place).done()).toContain(NOTE);

    const scraper = read.replace(token, 'file:monitoring/quorlite.token');
    expect(await new Script(desk, `${scraper} || true`, place).done()).toContain('FORBIDDEN');

    const plain = await new Script(desk, 'curl -s http://10.0.0.2:4001/sent-plain').done();
    expect(plain).toContain('requires TLS');
    await wire.says(/sent-plain/);
    expect(new Set(wire.output.match(/seen: .*/g))).toEqual(new Set(['seen: sent-plain']));

    skip(
      !works('prometheus', ['--version']),
      'everything passed except the dashboard check, which needs prometheus',
    );
    await new Script(desk, prometheus, place).says(/Server is ready/);
    await eventually(async () => (await ask(desk, 'sum(quorlite_ready)')).includes('"3"'));
    const dashboard = readFileSync(join(place.cwd, 'monitoring/dashboard.json'), 'utf8');
    const scraped = await ask(desk, 'count by (__name__) ({job="quorlite"})');
    const shown = [...new Set(dashboard.match(/\bquorlite_\w+/g))];
    expect(shown.length).toBeGreaterThan(10);
    expect(shown.filter((name) => !scraped.includes(`"${name}"`))).toEqual([]);
  },
);
