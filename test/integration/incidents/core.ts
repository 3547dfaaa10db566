/**
 * Helpers for incidents of the Raft core, which run message by message in the transcripts'
 * `RaftWorld`.
 */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { RaftWorld } from '../../support/raft-world.ts';
import { replay } from '../../support/transcript.ts';

/**
 * Runs `RaftWorld` commands, separated by `;` or newlines, and returns their output. A violated
 * invariant fails the test.
 */
export type Run = (commands: string) => string;

/** A new world, in which `commands` have run. */
export function core(commands: string = ''): Run {
  const world = new RaftWorld();
  const run: Run = (text) => {
    const each = text.split(/[;\n]/).filter((command) => command.trim() !== '');
    const printed = each.flatMap((command) => world.run(command.trim())).join('\n');
    expect(printed).not.toMatch(/^! /m);
    return printed;
  };
  run(commands);
  return run;
}

/**
 * Replays a transcript of `test/core/scenarios/raft` that contains the incident, and expects `passages`
 * in order: the trigger, then the required property. The passages must survive a regeneration of
 * the transcript. With `last`, the replay stops before that command. Returns the world, for further
 * commands.
 */
export function played(name: string, passages: readonly string[], last?: string): Run {
  const run = core();
  const text = readFileSync(
    new URL(`../../core/scenarios/raft/${name}.txt`, import.meta.url),
    'utf8',
  );
  const part = last === undefined ? text : text.slice(0, text.indexOf(`> ${last}\n`));
  const fresh = replay(part, (command) => run(command).split('\n').filter(Boolean));
  let rest = fresh.replace(/^#.*\n/gm, '').replace(/\n+/g, '\n');
  for (const passage of passages) {
    expect(rest).toContain(passage);
    rest = rest.slice(rest.indexOf(passage) + passage.length);
  }
  return run;
}

/** The replicas that lead. */
export function leaders(run: Run): number[] {
  return Array.from(run('status').matchAll(/^(\d+) leader /gm), ([, id]) => Number(id));
}
