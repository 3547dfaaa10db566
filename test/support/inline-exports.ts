/**
 * Lets V8 inline calls between the project's modules, as it does in the build. Vitest keeps a
 * module's exports as getters in a dictionary, and looks one up at every use. That adds about a
 * third to the CPU time of the simulator and the state machine.
 */
import { beforeAll, type WorkerGlobalState } from 'vitest';

/** The sources have no `export let`, so an export never changes once its module has loaded. */
const SOURCE = /^(?!.*node_modules).*\/(src|wasm)\/.*\.ts$/;

function inline(exports: object): void {
  const getters = Object.entries(Object.getOwnPropertyDescriptors(exports)).filter(
    ([, { get, configurable }]) => get !== undefined && configurable,
  );
  if (getters.length === 0) return;
  for (const [name, { get }] of getters)
    Object.defineProperty(exports, name, { value: get!(), writable: true });
  // V8 turns a dictionary into a fast object when a loop looks through it as a prototype.
  for (const _ in Object.create(exports)) break;
}

beforeAll(() => {
  const worker: WorkerGlobalState = Reflect.get(globalThis, '__vitest_worker__');
  for (const { id, evaluated, exports } of worker.evaluatedModules.idToModuleMap.values())
    if (evaluated && exports && SOURCE.test(id)) inline(exports);
});
