/** Reads the environment on Deno, where permissions may allow only some variables. */
import { environmentName } from '../config/key-syntax.ts';
import { CONFIG_KEY_NAMES } from '../config/keys.ts';
import { OTHER_VARIABLES } from '../config/layers.ts';

type Environment = { readonly [name: string]: string | undefined };

interface DenoPermissions {
  querySync(what: { readonly name: 'env'; readonly variable?: string }): { readonly state: string };
}

const COLOUR_VARIABLES = ['NO_COLOR', 'FORCE_COLOR', 'TERM'];

/** Returns all variables, or the relevant ones that are permitted. Never prompts. */
export function denoEnvironment(): Environment {
  const { Deno } = globalThis as unknown as { readonly Deno: { permissions: DenoPermissions } };
  function allowed(variable?: string): boolean {
    const what = variable === undefined ? {} : { variable };
    return Deno.permissions.querySync({ name: 'env', ...what }).state === 'granted';
  }
  if (allowed()) return process.env;
  const known = [...CONFIG_KEY_NAMES.map(environmentName), ...OTHER_VARIABLES, ...COLOUR_VARIABLES];
  return Object.fromEntries(
    known.filter((name) => allowed(name)).map((name) => [name, process.env[name]]),
  );
}
