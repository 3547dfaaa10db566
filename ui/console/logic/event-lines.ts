/** How the console reads the Server-Sent Events of a node: an `EventSource` cannot send the token. */

/** One event; without `data` it only says how far the listener is. */
export interface StreamEvent {
  readonly event?: string;
  readonly id?: string;
  readonly data?: string;
}

/** The events of a body, as many at a time as have come. */
export async function* eventsIn(body: ReadableStream<Uint8Array>): AsyncGenerator<StreamEvent[]> {
  for await (const blocks of blocksIn(body, '\n\n')) yield blocks.map(eventOf);
}

/** The parts of a body that `end` stands behind, as many at a time as have come. */
export async function* blocksIn(
  body: ReadableStream<Uint8Array>,
  end: string,
): AsyncGenerator<string[]> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  for (let rest = ''; ; ) {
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
