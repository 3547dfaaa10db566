/**
 * OpenClaw's gateway, on `node:sqlite` in several worker threads and child processes. It has no model provider and no
 * channel. A record is a scheduled job, which is disabled.
 */
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Application, request } from './application.ts';

const TOKEN = 'a-token-of-the-test-0123456789abcdef';

const CONFIG = {
  gateway: {
    mode: 'local',
    bind: 'loopback',
    auth: { mode: 'token', token: TOKEN },
    controlUi: { enabled: false },
  },
  update: { checkOnStart: false },
  telemetry: { enabled: false },
  models: { catalogRefresh: { enabled: false } },
  discovery: { mdns: { mode: 'off' } },
  agents: { defaults: { heartbeat: { every: '0m' } } },
  logging: { file: '~/openclaw.log' },
  plugins: {
    allow: ['admin-http-rpc', 'memory-core'],
    entries: { 'admin-http-rpc': { enabled: true } },
  },
};

const JOB = {
  description: 'A record of the test',
  enabled: false,
  schedule: { kind: 'every', everyMs: 86_400_000 },
  sessionTarget: 'main',
  wakeMode: 'next-heartbeat',
  payload: { kind: 'systemEvent', text: 'Nothing to do' },
};

interface JobPage {
  readonly jobs: readonly { readonly name: string; readonly description?: string }[];
  readonly hasMore: boolean;
}

async function call<T>(url: string, method: string, params: object): Promise<T> {
  const headers = { authorization: `Bearer ${TOKEN}` };
  const response = await request(`${url}/api/v1/admin/rpc`, headers, { method, params });
  return ((await response.json()) as { payload: T }).payload;
}

/** The gateway accepts 30 jobs in a minute. No other failure is retried. */
async function addJob(url: string, name: string): Promise<void> {
  try {
    await call(url, 'cron.add', { name, ...JOB });
  } catch (error) {
    const [, ms] = /rate limit exceeded.*"retryAfterMs":(\d+)/.exec(`${error}`) ?? [];
    if (ms === undefined) throw error;
    await sleep(Number(ms));
    await addJob(url, name);
  }
}

export const openclaw: Application = {
  name: 'openclaw',
  databases: '.openclaw/state/openclaw.sqlite',
  files: { '.openclaw/openclaw.json': JSON.stringify(CONFIG), 'tmp/.keep': '' },
  // The launcher, `openclaw.mjs`, would run the package's install scripts before it loads this module.
  start: ['node_modules/openclaw/dist/entry.js', 'gateway', 'run'],
  readyPath: '/readyz',
  environment: (directory, [port]) => ({
    OPENCLAW_GATEWAY_PORT: String(port),
    OPENCLAW_NO_AUTO_UPDATE: '1',
    // It uses empty SQLite files as locks between its threads, and reads temporary copies of its database in `.cache`.
    QUORLITE_LOCAL_FILES: '/**/*lock.sqlite,/**/*.generation-writer.sqlite,.cache',
    TMPDIR: join(directory, 'tmp'),
    // Without these three, a failed start looks for other programs, and launches one to repair the installation.
    PATH: dirname(process.execPath),
    OPENCLAW_PATH_BOOTSTRAPPED: '1',
    OPENCLAW_SUPERVISOR_MODE: 'external',
  }),
  async setUp() {},
  async logIn(url) {
    return {
      create: (name) => addJob(url, name),
      async titles() {
        const all: JobPage['jobs'][number][] = [];
        for (let hasMore = true; hasMore;) {
          const params = { includeDisabled: true, sortBy: 'name', offset: all.length };
          const page = await call<JobPage>(url, 'cron.list', params);
          all.push(...page.jobs);
          ({ hasMore } = page);
        }
        // The gateway has jobs of its own.
        return all.filter((job) => job.description === JOB.description).map(({ name }) => name);
      },
    };
  },
};
