/** Bundles an application with one version of each framework, for a server or for a browser. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { type BuildOptions, build, type Plugin } from 'esbuild';

/** The directories from which the frameworks are resolved. */
export const VERSIONS = {
  newest: import.meta.dirname,
  oldest: join(import.meta.dirname, 'oldest'),
};

function frameworks(resolveDir: string, isServer: boolean): Plugin {
  const require = createRequire(join(resolveDir, 'package.json'));
  return {
    name: 'frameworks',
    setup({ onResolve, onLoad, resolve }) {
      onResolve({ filter: /^(react|react-dom|svelte|vue)(\/|$)/ }, ({ path, kind, pluginData }) =>
        pluginData ? undefined : resolve(path, { kind, resolveDir, pluginData: true }),
      );
      onLoad({ filter: /\.svelte$/ }, ({ path }) => {
        const options = { filename: path, generate: isServer ? 'server' : 'client' };
        const { js } = require('svelte/compiler').compile(readFileSync(path, 'utf8'), options);
        return { contents: js.code };
      });
      onLoad({ filter: /\.vue$/ }, ({ path }) => {
        const { parse, compileScript } = require('vue/compiler-sfc');
        const { descriptor } = parse(readFileSync(path, 'utf8'));
        const { content } = compileScript(descriptor, { id: path, inlineTemplate: true });
        return { contents: content, loader: 'ts' };
      });
    },
  };
}

/** Uses the development builds, which have strict mode and report hydration mismatches. */
export async function bundle(
  entry: string,
  resolveDir: string,
  platform: 'node' | 'browser',
  { plugins = [], ...options }: BuildOptions = {},
): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [entry],
    bundle: true,
    format: 'cjs',
    platform,
    jsx: 'automatic',
    conditions: ['development'],
    define: {
      'process.env.NODE_ENV': '"development"',
      __VUE_OPTIONS_API__: 'true',
      __VUE_PROD_DEVTOOLS__: 'false',
      __VUE_PROD_HYDRATION_MISMATCH_DETAILS__: 'true',
    },
    plugins: [...plugins, frameworks(resolveDir, platform === 'node')],
    logLevel: 'silent',
    ...options,
    write: false,
  });
  return outputFiles[0]!.text;
}
