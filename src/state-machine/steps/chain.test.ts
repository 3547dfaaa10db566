/** A step that is added to the list takes part in applying entries, without any other change. */
import { expect, onTestFinished, test } from 'vitest';
import {
  applyNext,
  execute,
  failure,
  openTestMachine,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import { QuorliteError } from '../../util/error.ts';
import { KEY_HASH_BYTES } from '../../wire/command.ts';
import type { StateMachine } from '../contract.ts';
import type { Step, StepClass } from './contract.ts';
import { STEPS } from './list.ts';

class Probe implements Step {
  readonly calls: string[] = [];
  failing = '';

  #called(hook: string): QuorliteError | undefined {
    this.calls.push(hook);
    return hook === this.failing ? new QuorliteError('CONFLICT', hook) : undefined;
  }

  refuseOperation(): QuorliteError | undefined {
    return this.#called('refuseOperation');
  }

  checkKey(): void {
    const error = this.#called('checkKey');
    if (error !== undefined) throw error;
  }

  rejectCommand(): QuorliteError | undefined {
    return this.#called('rejectCommand');
  }

  beforeCommands(): void {
    this.#called('beforeCommands');
  }

  afterCommands(): undefined {
    this.#called('afterCommands');
  }
}

const INSERT = {
  operation: execute('INSERT INTO t VALUES (1)'),
  key: { key: 'a', scope: '', hash: new Uint8Array(KEY_HASH_BYTES) },
};

function openWithProbe(): [StateMachine, Probe] {
  const steps = STEPS as StepClass[];
  steps.push(Probe);
  onTestFinished(() => {
    steps.pop();
  });
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  run(machine, 'CREATE TABLE t (a)');
  const probe = machine.databases.step(Probe);
  probe.calls.length = 0;
  return [machine, probe];
}

test('the hooks of a new step run in the documented order', () => {
  const [machine, probe] = openWithProbe();
  applyNext(machine, INSERT);
  expect(probe.calls).toEqual([
    'refuseOperation',
    'checkKey',
    'rejectCommand',
    'beforeCommands',
    'afterCommands',
  ]);
});

test.each([
  ['refuseOperation', true],
  ['checkKey', true],
  ['rejectCommand', false],
])('an error from %s prevents the write; a retry with its key runs: %s', (hook, ok) => {
  const [machine, probe] = openWithProbe();
  probe.failing = hook;
  expect(applyNext(machine, INSERT)).toMatchObject([failure('CONFLICT', { message: hook })]);
  expect(rowsOf(machine, 'SELECT a FROM t')).toEqual([]);
  probe.failing = '';
  expect(applyNext(machine, INSERT)).toMatchObject([{ ok }]);
});
