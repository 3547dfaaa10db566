/** The workloads that a run draws from. */
import type { Workload } from '../contract.ts';
import { guards } from './guards.ts';
import { interactive } from './interactive.ts';
import { listAppend } from './list-append.ts';
import { register } from './register.ts';
import { sets } from './sets.ts';

/** In the order of their names; a seed picks by position. */
export const WORKLOADS: readonly Workload[] = [guards, interactive, listAppend, register, sets];
