/** The help text of each configuration key, for the CLI and the reference. */
import type { ConfigKey } from './keys.ts';

export const KEY_HELP: { readonly [K in ConfigKey]: string } = {
  id: "ID of this node in nodes, or 'hostname' for the number that ends the host name plus 1",
  nodes: 'ID and URL of every configured member',
  listen: 'Address to listen on; false opens no port',
  listenRaft: 'Separate address for connections from other nodes',
  advertise: 'URL at which other nodes and clients reach this node',
  dataDir: 'Data directory, which holds the Raft log and the checkpoints',
  storage: 'Where data is stored; memory loses all data on exit and is for tests and demos',
  sync: 'When the log is synced to disk: before a write is acknowledged, periodically, or by the OS',
  engine: 'SQL engine of a new cluster; must be the same on all nodes',
  extraEngines: 'Other SQL engines that the node can run, for an engine switch or for older data',
  secretRaft: 'Shared secret with which nodes authenticate each other',
  secretRaftAlternate: 'Second secret of the nodes, accepted while secretRaft is rotated',
  secretApi:
    'API secret, which grants full admin access; none if your application or proxy authorizes every request',
  secretApiAlternate: 'Second API secret, accepted while secretApi is rotated',
  encryptionKey:
    'Key that encrypts the data directory, from quorlite keygen; each node can have its own',
  previousEncryptionKeys:
    'Keys that only decrypt older data, while the key is rotated or encryption is turned off',
  tls: "TLS: auto for certificates from the cluster's own CA, or options such as cert, key, ca, peers",
  jwt: 'Accept JWTs from this identity provider',
  audit: 'Which requests to record in the audit log',
  auditValues: 'Include SQL parameters and literals in the audit log',
  role: 'Role of this member; a learner replicates the log but does not vote',
  observe: 'Run as an observer (read replica) of the cluster at these URLs',
  token: 'Token with which an observer authenticates to the cluster',
  wakeMs:
    'Minimum interval between wake-ups of a hibernating Durable Object learner; 0 disables hibernation',
  cpuMs:
    'CPU limit of a Durable Object, the same as limits.cpu_ms in its Wrangler configuration; 0 for none',
  origins: 'Browser origins that may call the API (CORS)',
  console: 'Serve the web console at /',
  expectExisting: 'Never bootstrap; wait for an existing cluster',
  autoHeal: 'On corruption, move the data aside and rejoin, if the other nodes form a majority',
  foundWith: 'Bootstrap with only these nodes instead of waiting for all. Risks split brain',
  featureLevel:
    'Highest feature level the cluster may enable, at least 7; a lower level keeps a downgrade possible',
  leaderPriority: 'Leadership moves to the healthy voter with the highest priority, from 0 to 100',
  readLeases: 'Hold a read lease while reading, if the cluster setting readLeaseMs is above 0',
  heartbeatMs: "Interval between the leader's heartbeats",
  electionMs:
    'Election timeout, randomized between this value and twice this value. It grows on slow links',
  checkpoint: 'Log growth and elapsed time that trigger a checkpoint',
  backup: 'Backup destination, followed by options such as publicKey, cron and keep',
  limits: 'Node limits for queues, request sizes, connections, timeouts and memory',
  log: 'Log level (debug, info, warn, error, silent) and format (json, pretty)',
  tracing: 'Module that sets up OpenTelemetry and has an export named tracing',
  logFormat: 'Log format; by default pretty on a terminal and json elsewhere',
  logStatements: 'Log every SQL statement',
  slowQueryMs: 'Threshold of the slow query log',
};
