/** Parses Server-Sent Events from a `fetch` body, because `EventSource` cannot send the token. */

/** An event without `data` only advances the listener's position. */
export interface StreamEvent {
  readonly event?: string;
  readonly id?: string;
  readonly data?: string;
}

/** Yields the events in batches, as they arrive. */
export async function* eventsIn(body: ReadableStream<Uint8Array>): AsyncGenerator<StreamEvent[]> {
  for await (const blocks of blocksIn(body, '\n\n')) yield blocks.map(eventOf);
}

/** Yields the blocks terminated by `end` in batches, as they arrive. */
export async function* blocksIn(
  body: ReadableStream<Uint8Array>,
  end: string,
): AsyncGenerator<string[]> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  for (let rest = ''; ;) {
    const { done, value } = await reader.read();
    if (done) return;
    const blocks = (rest + decoder.decode(value, { stream: true })).split(end);
    rest = blocks.pop()!;
    yield blocks;
  }
}

function eventOf(block: string): StreamEvent {
  const fields: { [name: string]: string } = {};
  for (const line of block.split('\n')) {
    const [, name, text = ''] = /^(event|id|data): (.*)$/s.exec(line) ?? [];
    if (name !== undefined) fields[name] = name in fields ? `${fields[name]}\n${text}` : text;
  }
  return fields;
}
