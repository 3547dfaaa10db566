/**
 * Tests tracing with the OpenTelemetry SDK, from a span in this process to the apply in another.
 */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as api from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { openTelemetry, tracingWith } from '../../../src/exports/tracing.ts';
import { run } from '../../support/cli.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { NEWEST_RELEASE, releasedClient, releasedCommand } from '../../support/released.ts';
import { ROOT } from '../../support/source.ts';
import { clientOf, clusterOf, post } from './kit.ts';

const exporter = new InMemorySpanExporter();
beforeAll(() =>
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register(),
);
beforeEach(() => exporter.reset());
afterAll(() => {
  for (const part of [api.trace, api.context, api.propagation]) part.disable();
});

/** Runs in the nodes, too. */
function plain(span: ReadableSpan) {
  const { name, kind, status, attributes } = span;
  const ms = (time: api.HrTime): number => time[0] * 1e3 + time[1] / 1e6;
  const times = { from: ms(span.startTime), to: ms(span.endTime) };
  return {
    name,
    kind,
    status,
    attributes,
    ...times,
    ...span.spanContext(),
    state: span.spanContext().traceState?.serialize(),
    parent: span.parentSpanContext?.spanId,
  };
}
type Plain = ReturnType<typeof plain>;

/** The module of the guide, with an exporter that prints JSON, in a folder where its packages are installed. */
function guideModule(folder: string): string {
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules/quorlite'));
  symlinkSync(
    join(import.meta.dirname, 'node_modules/@opentelemetry'),
    join(folder, 'node_modules/@opentelemetry'),
  );
  const { code } = fencedBlocks('docs/guides/tracing.md').find(
    ({ language }) => language === 'js',
  )!;
  const printing = `{ async shutdown() {}, export(spans, done) {
    for (const span of spans) console.log('span', JSON.stringify((${plain})(span)));
    done({ code: 0 }); } }`;
  writeFileSync(join(folder, 'tracing.mjs'), code.replace('new ConsoleSpanExporter()', printing));
  return join(folder, 'tracing.mjs');
}

function within(
  name: string,
  work: (headers: { [name: string]: string }) => Promise<unknown>,
): Promise<unknown> {
  return api.trace.getTracer('test').startActiveSpan(name, (span) => {
    const headers = {};
    api.propagation.inject(api.context.active(), headers);
    return work(headers).finally(() => span.end());
  });
}

/**
 * Formats a span's descendants as `a(b c)`. Omits `sync`, because a majority may be faster than one
 * node's disk.
 */
function tree(spans: readonly Plain[], { spanId, traceId }: Plain): string {
  return spans
    .filter((span) => span.parent === spanId && span.traceId === traceId && span.name !== 'sync')
    .map((span) => `${span.name.replace('quorlite ', '')}(${tree(spans, span)})`.replace('()', ''))
    .join(' ');
}

test('one trace spans from the caller to the apply, over every protocol', async () => {
  const cluster = await clusterOf(3, ['--election-ms', '2000']);
  const args = ['--tracing', guideModule(cluster.directory)];
  await cluster.start({ args });
  const tracing = openTelemetry(api);
  const { url, id } = await cluster.leader();
  const db = clientOf(url, { tracing });
  const atFollower = clientOf((await cluster.followers())[0]!.url, {
    tracing,
    followLeader: false,
  });
  const overHttp = clientOf(url, { tracing, webSocket: false });
  const observer = cluster.guest(0, '', '', [
    '--observe',
    url,
    '--storage',
    'memory',
    '--listen',
    '127.0.0.1:0',
  ]);
  await observer.start({ args });
  const atObserver = clientOf((await observer.says(/^ready (\S+)/m))[1]!, {
    tracing,
    followLeader: false,
  });
  const sql = "INSERT INTO t VALUES ('private')";
  await db.execute('CREATE TABLE t (a)');

  await Promise.all([
    within('leader', () => db.execute(sql)),
    within('same entry', () => db.cache('c').set('private', 1)),
    within('follower', () => atFollower.execute(sql)),
    within('no WebSocket', () => overHttp.execute(sql)),
    within('rows', async () => {
      for await (const _ of overHttp.stream('SELECT * FROM t'));
    }),
    within('http', (headers) => post(`${url}/v1/execute`, { sql }, headers)),
    within('rqlite', (headers) => post(`${url}/db/execute`, [sql], headers)),
    within('observer', () => atObserver.execute(sql)),
    within('hrana', (headers) =>
      post(`${url}/v2/pipeline`, { requests: [{ type: 'execute', stmt: { sql } }] }, headers),
    ),
    within('error', () =>
      db.query('SELECT * FROM missing WHERE a = ?', ['private']).catch(() => {}),
    ),
  ]);
  await within('steps', async () => {
    const tx = await db.begin({ mode: 'immediate' });
    await tx.execute(sql);
    await tx.commit();
  });
  const remote = {
    traceparent: `00-${'2'.repeat(32)}-${'2'.repeat(16)}-01`,
    tracestate: 'ot=th:8, vendor=a b',
  };
  await post(`${url}/v1/execute`, { sql }, remote);
  await api.context.with(api.propagation.extract(api.ROOT_CONTEXT, remote), () =>
    Promise.all([db, overHttp, atObserver].map((client) => client.execute(sql))),
  );
  await db.query('SELECT "private" FROM t').catch(() => {});
  const unsampled = { traceparent: `00-${'1'.repeat(32)}-${'1'.repeat(16)}-00` };
  expect(await post(`${url}/v1/query`, { sql: 'SELECT 1 AS unsampled' }, unsampled)).toBe(200);
  expect(
    await post(`${url}/v1/query`, { sql: 'SELECT 1 AS orphan' }, { traceparent: 'nonsense' }),
  ).toBe(200);
  const old = await releasedClient(NEWEST_RELEASE, [url]);
  await old.execute(sql);
  await old.close();
  await cluster.stop();

  const printed = cluster.nodes.flatMap(({ output }) => output.match(/(?<=^span ).*/gm) ?? []);
  const spans: Plain[] = [
    ...exporter.getFinishedSpans().map(plain),
    ...printed.map((line) => JSON.parse(line)),
  ];
  const withState = spans.filter(({ traceId }) => traceId === '2'.repeat(32));
  expect(withState.filter(({ name }) => name === 'apply')).toHaveLength(4);
  expect(new Set(withState.map(({ state }) => state))).toEqual(new Set(['ot=th:8,vendor=a b']));
  const below = (name: string): string => tree(spans, spans.find((span) => span.name === name)!);
  const onNode = (text: string) =>
    spans.find(
      ({ kind, attributes }) =>
        kind === api.SpanKind.SERVER && attributes['db.query.text'] === text,
    );
  for (const name of ['leader', 'follower', 'observer', 'no WebSocket'])
    expect(below(name), name).toBe('write(write(propose commit apply))');
  for (const name of ['http', 'rqlite', 'hrana'])
    expect(below(name), name).toBe('write(propose commit apply)');
  expect(below('same entry')).toBe('cache.set(cache.set(propose commit apply))');
  expect(below('rows')).toBe('stream(stream)');
  expect(below('error')).toBe('query(query)');
  expect(below('steps')).toBe(
    `${'transaction(transaction) '.repeat(2)}commit(commit(propose commit apply))`,
  );
  expect(onNode('SELECT * FROM missing WHERE a = ?')).toMatchObject({
    status: { code: api.SpanStatusCode.ERROR },
    attributes: { 'error.type': 'SQL_ERROR', 'quorlite.node': id, 'quorlite.protocol': 'stream' },
  });
  expect(onNode('SELECT ? AS orphan')!.parent).toBeUndefined();
  expect(JSON.stringify(spans)).not.toMatch(/private|unsampled/);
}, 120_000);

test('the phases of an embedded write are sequential and inside its span', async () => {
  const node = await startNode({ storage: 'memory', log: 'silent', tracing: openTelemetry(api) });
  onTestFinished(() => node.shutdown());
  await within('mine', () => node.client.execute('CREATE TABLE t (a)'));
  const {
    mine,
    propose,
    sync,
    commit,
    apply,
    'quorlite write': write,
  } = Object.fromEntries(exporter.getFinishedSpans().map((span) => [span.name, plain(span)]));
  expect(write!.parent).toBe(mine!.spanId);
  const times = [
    write!.from,
    propose!.from,
    propose!.to,
    sync!.from,
    sync!.to,
    commit!.to,
    apply!.from,
    apply!.to,
    write!.to,
  ];
  expect(times).toEqual(times.toSorted((a, b) => a - b));
  expect(apply!.to).toBeGreaterThan(apply!.from);
});

test('a node of the last release serves a traced client', async () => {
  const cluster = await clusterOf(1, [], [releasedCommand(NEWEST_RELEASE)]);
  await cluster.start();
  const db = clientOf(cluster.urls, { tracing: openTelemetry(api) });
  await db.execute('CREATE TABLE t (a)');
  await db.query('SELECT * FROM t');
  expect(exporter.getFinishedSpans()).toHaveLength(2);
}, 120_000);

test('a tracer that throws during an apply is reported once and does not stop the node', async () => {
  const told = vi.spyOn(console, 'error').mockImplementation(() => {});
  onTestFinished(() => told.mockRestore());
  const tracing = tracingWith({
    start: () => ({ traceparent: undefined, recording: true, end: () => JSON.parse('') }),
  });
  const node = await startNode({ storage: 'memory', log: 'silent', tracing });
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE t (a)');
  expect(await node.client.query('SELECT * FROM t')).toEqual([]);
  expect(told).toHaveBeenCalledOnce();
});

test('an invalid tracing option is rejected with an explanation', async () => {
  expect(() => openTelemetry(api.trace as never)).toThrow('import * as api');
  expect(() => clientOf('http://127.0.0.1:1', { tracing: api as never })).toThrow(
    'quorlite/tracing',
  );
  await expect(startNode({ storage: 'memory', tracing: api as never })).rejects.toThrow(
    'quorlite/tracing',
  );
  const { stderr } = await run([
    'serve',
    '--storage',
    'memory',
    '--listen',
    '127.0.0.1:0',
    '--tracing',
    'missing.mjs',
  ]);
  expect(stderr).toContain('missing.mjs, which failed to load');
});
