/** Lets a helper clean up after concurrent tests too. */
import { onTestFailed, onTestFinished, type TestContext } from 'vitest';

/** A concurrent test passes its context, because the global hooks cannot tell which test calls them. */
export type TestHooks = Pick<TestContext, 'onTestFailed' | 'onTestFinished'>;

/** The hooks of the one test that is running. */
export const CURRENT_TEST: TestHooks = { onTestFailed, onTestFinished };
