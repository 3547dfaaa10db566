/** The `Platform` of the server runtimes: clock, timers, entropy and OS boot id. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { Platform, TimerHandle, Timers } from '../../platform/contract.ts';
import { isPermitted } from '../../util/permissions.ts';
import { createSystemEntropy } from '../entropy.ts';
import { linkCodec } from './link-codec.ts';

const LINUX_BOOT_ID = '/proc/sys/kernel/random/boot_id';
const SYSCTL = '/usr/sbin/sysctl';

export interface NodePlatformOptions {
  /** False lets the process exit while timers are pending. Default: true. */
  readonly keepAlive?: boolean | undefined;
}

export function createNodePlatform(options: NodePlatformOptions = {}): Platform {
  // The global is a getter, which costs as much as reading the clock.
  const monotonic = performance;
  return {
    runtime: runtimeName(),
    clock: { monotonicMs: () => monotonic.now(), wallMs: () => Date.now(), isReliable: true },
    timers: createNodeTimers(options.keepAlive ?? true),
    entropy: createSystemEntropy(),
    codec: linkCodec,
    osBootId: readOsBootId(),
  };
}

/** Deno and Bun also report a Node version. */
function runtimeName(): string {
  const { deno, bun, node } = process.versions;
  if (deno !== undefined) return `deno ${deno}`;
  return bun === undefined ? `node ${node}` : `bun ${bun}`;
}

function createNodeTimers(keepAlive: boolean): Timers {
  return {
    after(ms, callback) {
      const timer = setTimeout(callback, ms);
      if (!keepAlive) timer.unref();
      return timer;
    },
    cancel(timer: TimerHandle) {
      clearTimeout(timer as NodeJS.Timeout);
    },
    soon(callback) {
      setImmediate(callback);
    },
  };
}

/**
 * The kernel's random boot id, or '' if there is none. A boot time would be unsafe: a reset clock
 * gives two boots the same one, and a relaxed sync mode would then trust lost data.
 */
function readOsBootId(): string {
  try {
    if (process.platform === 'linux' && isPermitted('read', LINUX_BOOT_ID)) {
      return readFileSync(LINUX_BOOT_ID, 'utf8').trim();
    }
    if (process.platform === 'darwin' && isPermitted('run', SYSCTL) && isPermitted('env')) {
      const call = ['-n', 'kern.bootsessionuuid'];
      return execFileSync(SYSCTL, call, { encoding: 'utf8' }).trim();
    }
  } catch {
    // No boot id is available.
  }
  return '';
}
