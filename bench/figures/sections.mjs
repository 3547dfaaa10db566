/**
 * What `figures.mjs` runs, in order. In a command, `{A|B}` is A in a full run and B with `--quick`. `seconds` is the usual
 * duration of a full run on two cores. `prepare` runs before the section's time limit starts.
 */
import { hiqliteProgram } from '../peers/competitors.mjs';
import { installPglite } from '../support/pages.mjs';
import { VARIANTS } from '../zones/table.mjs';

const ROUNDS = '--rounds {3|1} --ms {500|50}';
const DRIVER_ROUNDS = '--rounds {3|1} --seconds {0.7|0.1} --warm-seconds {2.5|0.1}';

export const SECTIONS = {
  postgres: { seconds: 225, command: `peers/run.mjs postgres ${ROUNDS} --warm-ms {5000|50}` },
  'postgres-sequences': {
    seconds: 130,
    command: `peers/run.mjs postgres --sequences --only 'RETURNING|orders' ${ROUNDS} --warm-ms {6000|50}`,
  },
  'postgres-leases': {
    seconds: 30,
    command: `peers/run.mjs postgres --read-lease-ms 1000 --only linearizable ${ROUNDS} --warm-ms {5000|50}`,
  },
  'postgres-one-call': {
    seconds: 70,
    command: `peers/run.mjs one-call ${ROUNDS} --warm-ms {5000|50}`,
  },
  'postgres-light': { seconds: 30, command: `peers/run.mjs light ${ROUNDS}` },
  zones: { seconds: 330, command: 'zones.mjs --rounds {3|1} --ms {700|50} --warm-ms {20000|50}' },
  ...Object.fromEntries(
    Object.entries(VARIANTS).map(([name, [, options]]) => [
      name,
      {
        seconds: 200,
        command: `zones.mjs checkout mix ${options} --callers each --rounds {3|1} --ms {${name === 'zones-far' ? 3000 : 700}|50} --warm-ms {20000|50}`,
      },
    ]),
  ),
  hiqlite: {
    seconds: 110,
    prepare: hiqliteProgram,
    command: `peers/run.mjs inserts transactions cache --only ' (1|16|64)$|rows' ${ROUNDS} --warm-ms {6000|50}`,
  },
  'single-node': { seconds: 120, command: 'single-node.mjs --rounds {5|1}' },
  'single-page': {
    seconds: 150,
    prepare: installPglite,
    command: 'single-page.mjs --megabytes {40|8} --rounds {3|1}',
  },
  'single-page-large': {
    seconds: 140,
    command: 'single-page.mjs --peers sqlite --megabytes {400|10} --rounds {3|1}',
  },
  reads: {
    seconds: 20,
    command: 'reads.mjs --native test/compat/drop-in/drivers --rows {200000|4000} --rounds {5|1}',
  },
  drivers: {
    seconds: 75,
    command: `drivers.mjs read single batch application ${DRIVER_ROUNDS}`,
  },
  'drivers-alone': {
    seconds: 30,
    command: `drivers.mjs read single batch --nodes 1 ${DRIVER_ROUNDS}`,
  },
  'driver-start': { seconds: 15, command: 'driver-start.mjs --rounds {7|1}' },
  'driver-files': {
    seconds: 110,
    command: 'driver-files.mjs --megabytes {1000|2} --rounds {3|1}',
  },
  contention: {
    seconds: 50,
    command: 'contention.mjs --clients 32 --rounds {3|1} --ms {1000|50} --warm {6000|50}',
  },
  leases: {
    seconds: 40,
    command: 'leases.mjs reads regions failure --lease-ms 1000 --seconds {2|0.2}',
  },
  live: { seconds: 80, command: 'live-scale.mjs --subscribers {5000|100} --rounds {4|1}' },
  'shared-data': {
    seconds: 160,
    command:
      'shared-data.mjs --devices {5000|50} --rows {100000|2000} --rounds {3|1} --ms {1000|50}',
  },
  availability: { seconds: 720, command: 'availability.mjs --seconds {14|1}' },
  rejoin: { seconds: 240, command: 'rejoin.mjs --megabytes {2000|200} --link 30 --writes 10' },
  databases: { seconds: 40, command: 'databases.mjs writes --count {1000|100} --ms {1000|50}' },
  neighbour: {
    seconds: 115,
    command: 'databases.mjs neighbour --count {1000|3} --samples {200|5}',
  },
  encryption: {
    seconds: 55,
    command: 'encryption.mjs --pairs {3|1} --seconds {1.5|0.1} --mib {64|2}',
  },
  'encryption-browser': { seconds: 35, command: 'encryption-browser.mjs {3|1} opfs' },
  browser: { seconds: 20, command: 'page-load.mjs --rounds {3|1}' },
  move: { seconds: 25, command: 'move.mjs --mib {128|2} --rate 100' },
  import: { seconds: 15, command: 'import.mjs --formats db --rows {500000|5000}' },
  restore: { seconds: 25, command: 'restore.mjs --encrypt --mib {128|8} --writes {2000|20}' },
  'durable-objects': { seconds: 25, command: 'worker-start.mjs --rounds {3|1}' },
  edge: {
    seconds: 170,
    command: 'edge.mjs --rounds {3|1} --ms {800|50} --warm-ms {1500|50} --bill-seconds {65|6}',
  },
  'edge-large': {
    seconds: 110,
    command: 'edge-large.mjs cpu billed --rows {300000|10000} --rounds {3|1}',
  },
  'edge-larger': { seconds: 150, command: 'edge-large.mjs cpu --rows {3000000|20000} --rounds 1' },
  'edge-import': { seconds: 425, command: 'edge-large.mjs import --megabytes {100|1}' },
  'large-statements': { seconds: 35, command: 'large-statements.mjs --rows {1000000|10000}' },
  'slow-link': { seconds: 20, command: 'network.mjs bulk --profile mobile --scale {0.3|0.03}' },
  vectors: {
    seconds: 400,
    command:
      'vectors/run.mjs clustered --systems quorlite,pglite,sqlite-vec --rows {10000,200000|500,1000} --recall 0.95 --build-seconds 1200',
  },
};

export function commandOf(name, isQuick) {
  return SECTIONS[name].command.replace(/\{(.+?)\|(.+?)\}/g, isQuick ? '$2' : '$1');
}
