/**
 * Lists the messages in flight as buttons while the simulation is paused. The dots on the canvas
 * are small and not reachable by keyboard.
 */
import type { JSX } from 'preact';
import type { MessageKind, MessageView } from '../sim/protocol.ts';
import { at, history, pick, picked, playing } from './store.ts';

const MAX_MESSAGES = 8;
const ORDER: readonly MessageKind[] = [
  'append',
  'vote',
  'snapshot',
  'client',
  'reply',
  'heartbeat',
  'link',
];

export function MessageList(): JSX.Element | null {
  if (playing.value) return null;
  const messages = history.inFlight(at.value);
  messages.sort((a, b) => ORDER.indexOf(a.kind) - ORDER.indexOf(b.kind) || a.id - b.id);
  return (
    <div class="row messages" role="group" aria-label="Messages in flight">
      <span class="soft">{messages.length === 0 ? 'No messages in flight.' : 'In flight:'}</span>
      {messages.slice(0, MAX_MESSAGES).map((message) => (
        <MessageButton key={message.id} message={message} />
      ))}
      {messages.length > MAX_MESSAGES && (
        <span class="soft">and {messages.length - MAX_MESSAGES} more</span>
      )}
    </div>
  );
}

function MessageButton({ message }: { readonly message: MessageView }): JSX.Element {
  const { id, from, to, text, kind } = message;
  return (
    <button
      type="button"
      class="button small"
      title={text}
      aria-pressed={picked.value?.id === id}
      onClick={() => pick(message)}
    >
      <span class="mono">
        n{from}→n{to}
      </span>{' '}
      {kind}
    </button>
  );
}
