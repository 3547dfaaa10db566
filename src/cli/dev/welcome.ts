import { fetchOf } from '../connection.ts';
import { fetchWithin } from '../fetch-within.ts';
import type { Output } from '../output.ts';
import { pad } from '../table.ts';
import { quoted } from '../usage.ts';
import type { ReadyNode } from './child.ts';
import type { DevTls } from './tls.ts';

export interface DevPlan {
  readonly count: number;
  readonly port: number;
  readonly dataDir: string;
  readonly urls: readonly string[];
  readonly tls?: DevTls | undefined;
}

const CONSOLE_TIMEOUT_MS = 2000;

/** Prints the cluster's URLs and example commands. */
export async function printWelcome(
  plan: DevPlan,
  nodes: readonly ReadyNode[],
  output: Output,
): Promise<void> {
  const url = plan.urls[0]!;
  const { tls, dataDir } = plan;
  const fingerprint = tls?.fingerprint;
  const console = await consoleUrl(url, await fetchOf(tls && { fingerprint }));
  if (output.json) {
    output.line(JSON.stringify({ ready: { nodes, console, dataDir, fingerprint } }));
    return;
  }
  const rows = nodes.map(({ id, url: own, role }) => [`node ${id}`, own, role] as const);
  output.line();
  for (const [name, own, role] of rows) {
    const tone = role === 'leader' ? 'good' : 'dim';
    output.line(`  ${pad(name, 8)} ${output.paint('accent', own)}  ${output.paint(tone, role)}`);
  }
  if (console !== null) output.line(`  ${pad('console', 8)} ${output.paint('accent', console)}`);
  output.line(`  ${pad('data', 8)} ${dataDir}`);
  if (tls) output.line(`  ${pad('tls', 8)} ${fingerprint}`);
  output.line();
  output.line(`  ${curlLine(url)}${tls ? ` --cacert ${quoted(tls.caFile)}` : ''}`);
  output.line(`  npx quorlite sql ${url}${tls ? ` --tls ${fingerprint}` : ''}`);
  output.line();
  output.line(
    `  ${output.paint('dim', 'Ctrl-C stops all nodes. Their data is kept for the next start.')}`,
  );
  output.line();
}

export function curlLine(url: string): string {
  const body = JSON.stringify({ sql: 'SELECT sqlite_version() AS version' });
  return `curl -s ${url}/v1/query -H 'content-type: application/json' -d '${body}'`;
}

/** Returns the console's URL, or null if the node does not serve one. */
async function consoleUrl(url: string, send: typeof fetch): Promise<string | null> {
  try {
    return await fetchWithin(
      `${url}/`,
      CONSOLE_TIMEOUT_MS,
      async (response) => {
        await response.body?.cancel();
        const html = response.headers.get('content-type')?.startsWith('text/html') === true;
        return response.ok && html ? `${url}/` : null;
      },
      { redirect: 'manual' },
      send,
    );
  } catch {
    return null;
  }
}
