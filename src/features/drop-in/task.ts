/** Work that waits for the cluster. The same code blocks in a synchronous driver, and yields in an asynchronous one. */

/** A result that is not there yet. The caller uses one of the two methods. */
export interface Pending<T = unknown> {
  block(): T;
  promise(): Promise<T>;
}

export type Task<T> = Generator<Pending, T, unknown>;

export function* waitFor<T>(pending: Pending<T>): Task<T> {
  return (yield pending) as T;
}

export function runBlocking<T>(task: Task<T>): T {
  for (let step = task.next(); ;) {
    if (step.done) return step.value;
    let value: unknown;
    try {
      value = step.value.block();
    } catch (error) {
      step = task.throw(error);
      continue;
    }
    step = task.next(value);
  }
}

export async function runAsync<T>(task: Task<T>): Promise<T> {
  for (let step = task.next(); ;) {
    if (step.done) return step.value;
    step = await step.value.promise().then(
      (value) => task.next(value),
      (error) => task.throw(error),
    );
  }
}
