/** The commands of `quorlite`; each is loaded when it is asked for. */
import type { Command } from './command.ts';

/** `quorlite`. */
export const quorliteCommand: Command = {
  name: 'quorlite',
  summary: 'a distributed SQL database: SQLite in WebAssembly, replicated by Raft',
  flags: { version: { type: 'boolean', short: 'v', help: 'show the version' } },
  commands: [
    {
      name: 'serve',
      summary: 'run one node',
      load: async () => (await import('./serve.ts')).serveCommand,
    },
    {
      name: 'dev',
      summary: 'run a whole cluster on this machine',
      load: async () => (await import('./dev/dev.ts')).devCommand,
    },
    {
      name: 'proxy',
      summary: 'one address in front of a cluster',
      load: async () => (await import('./proxy.ts')).proxyCommand,
    },
    {
      name: 'sql',
      summary: 'an SQL shell, or one statement with -c',
      load: async () => (await import('./sql.ts')).sqlCommand,
    },
    {
      name: 'migrate',
      summary: 'write, check and apply migrations',
      load: async () => (await import('./migrate/migrate.ts')).migrateCommand,
    },
    {
      name: 'export',
      summary: 'save the database or some tables: SQLite file, SQL, CSV, JSON lines',
      load: async () => (await import('./export.ts')).exportCommand,
    },
    {
      name: 'import',
      summary: 'bring in a SQLite file, a dump, SQL, CSV or TSV',
      load: async () => (await import('./import/import.ts')).importCommand,
    },
    {
      name: 'types',
      summary: 'write TypeScript types of the tables and views',
      load: async () => (await import('./types/types.ts')).typesCommand,
    },
    {
      name: 'cluster',
      summary: 'show and change the members of a cluster',
      load: async () => (await import('./cluster.ts')).clusterCommand,
    },
    {
      name: 'backup',
      summary: 'take, list, verify and download backups',
      load: async () => (await import('./backup/backup.ts')).backupCommand,
    },
    {
      name: 'restore',
      summary: 'bring back any moment from backups, into a folder or a running cluster',
      load: async () => (await import('./restore/restore.ts')).restoreCommand,
    },
    {
      name: 'token',
      summary: 'make, list and revoke tokens with rights and limits',
      load: async () => (await import('./token.ts')).tokenCommand,
    },
    {
      name: 'settings',
      summary: 'show and change the settings that all nodes share',
      load: async () => (await import('./settings.ts')).settingsCommand,
    },
    {
      name: 'config',
      summary: 'write, check, show and reload the configuration of a node',
      load: async () => (await import('./config.ts')).configCommand,
    },
    {
      name: 'tls',
      summary: "print the fingerprint or the certificate of a cluster's own authority",
      load: async () => (await import('./tls.ts')).tlsCommand,
    },
    {
      name: 'doctor',
      summary: 'find what is wrong with a cluster, or with this machine',
      load: async () => (await import('./doctor/doctor.ts')).doctorCommand,
    },
    {
      name: 'top',
      summary: 'watch requests, latency, errors and slow queries of all nodes',
      load: async () => (await import('./top/top.ts')).topCommand,
    },
    {
      name: 'bench',
      summary: 'measure a running cluster',
      load: async () => (await import('./bench/bench.ts')).benchCommand,
    },
    {
      name: 'sim',
      summary: 'run whole clusters under faults in virtual time, from a seed',
      load: async () => (await import('./sim/sim.ts')).simCommand,
    },
  ],
  examples: ['quorlite dev', 'quorlite sql http://127.0.0.1:4001', 'quorlite help serve'],
};
