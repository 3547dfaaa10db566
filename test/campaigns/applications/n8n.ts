/** n8n, on its fork of TypeORM and a pool of `sqlite3` connections. A record is a workflow. */
import { type Application, dataOf, EMAIL, PASSWORD, request } from './application.ts';

const TRIGGER = {
  id: 'start',
  name: 'Start',
  type: 'n8n-nodes-base.manualTrigger',
  typeVersion: 1,
  position: [0, 0],
  parameters: {},
};

export const n8n: Application = {
  name: 'n8n',
  databases: '.n8n/database.sqlite',
  start: ['node_modules/n8n/bin/n8n', 'start'],
  readyPath: '/healthz/readiness',
  environment: (directory, [port, brokerPort]) => ({
    N8N_USER_FOLDER: directory,
    N8N_LISTEN_ADDRESS: '127.0.0.1',
    N8N_PORT: String(port),
    N8N_RUNNERS_BROKER_LISTEN_ADDRESS: '127.0.0.1',
    N8N_RUNNERS_BROKER_PORT: String(brokerPort),
    N8N_ENCRYPTION_KEY: 'a key that all instances of the test share',
    N8N_SECURE_COOKIE: 'false',
    N8N_DIAGNOSTICS_ENABLED: 'false',
    N8N_VERSION_NOTIFICATIONS_ENABLED: 'false',
    N8N_TEMPLATES_ENABLED: 'false',
    N8N_COMMUNITY_PACKAGES_ENABLED: 'false',
    N8N_LICENSE_AUTO_RENEW_ENABLED: 'false',
    N8N_DISABLED_MODULES: 'mcp-registry',
  }),
  async setUp(url) {
    const owner = { email: EMAIL, password: PASSWORD, firstName: 'Ada', lastName: 'Admin' };
    await dataOf(request(`${url}/rest/owner/setup`, {}, owner));
  },
  async logIn(url) {
    const login = await request(
      `${url}/rest/login`,
      {},
      { emailOrLdapLoginId: EMAIL, password: PASSWORD },
    );
    const headers = { cookie: login.headers.getSetCookie()[0]!.split(';')[0]! };
    const workflows = `${url}/rest/workflows`;
    return {
      create: (name) =>
        dataOf(request(workflows, headers, { name, nodes: [TRIGGER], connections: {} })),
      async titles() {
        const names: string[] = [];
        for (;;) {
          const query = `?take=100&skip=${names.length}&sortBy=name:asc`;
          const page = await dataOf<{ name: string }[]>(request(workflows + query, headers));
          if (page.length === 0) return names;
          names.push(...page.map(({ name }) => name));
        }
      },
    };
  },
};
