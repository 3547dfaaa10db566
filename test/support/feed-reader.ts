/** Reads the change feed from a state machine, from a client, or over HTTP. */
import type { ChangeEvent } from '../../src/client/modules/changes/client.ts';
import { decodePage } from '../../src/client/modules/changes/decode.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { CHANGES } from '../../src/wire/modules/changes/operations.ts';

/** Reads all events after a position, page by page. */
export function eventsBehind(
  machine: StateMachine,
  after: string | number,
  tables: readonly string[] | null = null,
): ChangeEvent[] {
  const all: ChangeEvent[] = [];
  for (let at = String(after); at !== String(machine.applied.index);) {
    const { rows } = machine.readModule(CHANGES.name, [at, tables && JSON.stringify(tables)]);
    const { events, reached } = decodePage(rows, tables);
    all.push(...events);
    at = reached;
  }
  return all;
}

/** The next events of a listener. */
export async function nextEvents(
  feed: AsyncIterator<ChangeEvent>,
  count: number,
): Promise<ChangeEvent[]> {
  const events: ChangeEvent[] = [];
  for (let left = count; left > 0; left--) events.push((await feed.next()).value);
  return events;
}

/** Yields the fields of each Server-Sent Event in a response. Each field must fit on one line. */
export async function* sentEvents(
  response: Response,
): AsyncGenerator<{ id: string; event?: string; data?: string }> {
  if (!response.ok) throw new Error(await response.text());
  let text = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const events = (text + chunk).split('\n\n');
    text = events.pop()!;
    for (const event of events)
      yield Object.fromEntries(event.split('\n').map((line) => line.split(/: (.*)/s)));
  }
}
