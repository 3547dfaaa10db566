/**
 * A Vitest reporter that lists the tests that lack a tool. Vitest's own reporters also list those that do not apply, or that
 * a name pattern leaves out.
 */
import { WITH_INAPPLICABLE_TESTS } from '../tests/skips.mjs';

export const REPORTER_FLAGS = [
  '--reporter=verbose',
  '--hideSkippedTests',
  '--reporter=./scripts/campaigns/skips-reporter.mjs',
];

export default class SkipsReporter {
  #pattern;

  onInit({ config }) {
    this.#pattern = config.testNamePattern ?? /^/;
  }

  onTestRunEnd(modules) {
    const tests = modules.flatMap((module) => [...module.children.allTests()]);
    const selected = tests.filter((test) => this.#pattern.test(test.fullName));
    for (const test of selected) {
      if (WITH_INAPPLICABLE_TESTS.includes(test.module.relativeModuleId)) continue;
      if (test.result().state === 'skipped') process.stdout.write(` ↓ ${test.fullName}\n`);
    }
    if (selected.length > 0) return;
    process.stdout.write(`No test matches ${this.#pattern}.\n`);
    process.exitCode = 1;
  }
}
