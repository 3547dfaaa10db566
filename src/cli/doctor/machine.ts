/** `quorlite doctor` checks for the machine: Node.js version, memory, clock and SQL engine. */
import { totalmem } from 'node:os';
import type { Engine } from '../../../wasm/engine.ts';
import { formatBytes } from '../../config/units.ts';
import { requireNode } from '../../runtime/node/node-version.ts';
import { loadEngine } from '../../runtime/servers/engine.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { type Finding, finding, reasonOf } from './finding.ts';

/** The oldest Node.js version that still receives upstream support. */
const NODE_SUPPORTED = 22;

/** Memory that a node needs apart from the database: two engine instances at their limits. */
const MEMORY_MIN = 768 * 1024 * 1024;

/** 2024-01-01. An earlier time means that the clock was never set. */
const CLOCK_MIN = 1_704_067_200_000;

export function checkRuntime(version: string = process.versions.node): Finding {
  const detail = `Node.js ${version}, ${process.platform} ${process.arch}`;
  try {
    requireNode(version);
  } catch (error) {
    return finding('runtime', 'fail', detail, (error as QuorliteError).hint);
  }
  return Number.parseInt(version, 10) >= NODE_SUPPORTED
    ? finding('runtime', 'ok', detail)
    : finding(
        'runtime',
        'warn',
        `${detail}: works, but no longer receives security fixes`,
        'use Node.js 22+',
      );
}

export function checkMemory(): Finding {
  const bytes = totalmem();
  return bytes < MEMORY_MIN
    ? finding(
        'memory',
        'warn',
        `${formatBytes(bytes)} in this machine`,
        'provide at least 1 GiB of memory',
      )
    : finding('memory', 'ok', `${formatBytes(bytes)} in this machine`);
}

/** Checks that the wall clock is set and advances with the monotonic clock. */
export async function checkClock(): Promise<Finding> {
  const wall = Date.now();
  const monotonic = performance.now();
  await new Promise((resolve) => setTimeout(resolve, 100));
  const drift = Math.abs(Date.now() - wall - (performance.now() - monotonic));
  const now = new Date(wall).toISOString();
  if (wall < CLOCK_MIN) {
    return finding('clock', 'fail', `the system time is ${now}`, 'set the clock, and run NTP');
  }
  return drift > 20
    ? finding('clock', 'warn', `${now}; it jumped ${Math.round(drift)} ms just now`, 'run NTP')
    : finding('clock', 'ok', now);
}

export async function checkEngine(engine: 'sqlite' | 'sqljs' | Engine): Promise<Finding> {
  try {
    const begin = performance.now();
    const { id } = await loadEngine(engine);
    const ms = (performance.now() - begin).toFixed(0);
    return finding('engine', 'ok', `${id.name} ${id.version}, ${id.hash.slice(0, 16)}…, ${ms} ms`);
  } catch (error) {
    return finding('engine', 'fail', reasonOf(error), 'reinstall the package: npm ci');
  }
}
