/** Runs `rollout.sh` with a mock of kubectl, which shows one state and then a finished rollout. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../support/source.ts';
import { MANIFEST } from './platforms.ts';

const KUBECTL = `#!/bin/sh
  case "$1 $2" in
    'get poddisruptionbudget') $HAS_BUDGET ;;
    'get statefulset') if [ -f slept ]; then echo shop,2,2,new,3,3,3; else echo "$STATE"; fi ;;
    'get pods') echo "$OUTDATED" ;;
    'create --raw') read -r body; echo "$body" >>evictions; echo "$REFUSAL" >&2; [ -z "$REFUSAL" ] ;;
    *) exit 2 ;;
  esac`;
const HEALTHY = { HAS_BUDGET: 'true', STATE: 'shop,2,2,new,3,1,3', OUTDATED: 'a,1,True b,2,True' };
const DEGRADED = { STATE: 'shop,2,2,new,3,1,2' };

test('Kubernetes replaces no pod by itself', () => {
  expect(MANIFEST[0].spec.updateStrategy.type).toBe('OnDelete');
});

test.each<[string, NodeJS.ProcessEnv, string[], number]>([
  ['evicts one pod at a time', {}, ['a'], 0],
  ['evicts no ready pod while another is unready', DEGRADED, [], 0],
  ['replaces the unready pod first', { ...DEGRADED, OUTDATED: 'a,1,True b,2,False' }, ['b'], 0],
  ['waits for the controller to see the change', { STATE: 'shop,2,1,old,3,1,3' }, [], 0],
  ['continues after the budget refuses', { REFUSAL: '(TooManyRequests)' }, ['a', 'b'], 0],
  ['fails without the permission', { REFUSAL: '(Forbidden)' }, ['a'], 1],
  ['fails without the budget', { HAS_BUDGET: 'false' }, [], 1],
])('the rollout %s', (_, state, requested, code) => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorlite-rollout-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, 'kubectl'), KUBECTL, { mode: 0o755 });
  writeFileSync(join(cwd, 'sleep'), '#!/bin/sh\n: >slept', { mode: 0o755 });
  writeFileSync(join(cwd, 'evictions'), '');
  const env = { ...HEALTHY, ...state, PATH: cwd };
  const result = spawnSync('/bin/sh', [join(ROOT, 'deploy/kubernetes/rollout.sh')], { cwd, env });
  expect(result.status, String(result.stderr)).toBe(code);
  const evictions = readFileSync(join(cwd, 'evictions'), 'utf8').split('\n').filter(Boolean);
  expect(evictions.map((body) => JSON.parse(body).metadata.name)).toEqual(requested);
});
