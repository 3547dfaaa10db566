/** The legend: one-line keys beside the ring and the log, and a dialog that explains every mark. */
import { computed, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Dialog } from '../../../ui/kit/dialog.tsx';
import { theme } from '../../../ui/kit/theme.ts';
import { LATENCY_MS, type MessageKind } from '../sim/protocol.ts';
import { currentColours, fitCanvas, termVariable } from './colours.ts';
import { type CellState, drawArc, drawCell, drawCross, drawMessage, ringAround } from './marks.ts';
import { SourceBadge } from './source-badge.tsx';
import { SOURCES } from './sources.ts';
import { moment } from './store.ts';

/** The centre of a sample, which is 16 px wide and high. */
const CENTRE = { x: 8, y: 8 };
/** The number of terms that the log's key lists. */
const KEY_TERMS = 4;

const isOpen: Signal<boolean> = signal(false);

/** The latest terms in the nodes' logs, joined into a string so that it changes only with them. */
const logTerms: ReadonlySignal<string> = computed(() => {
  const terms = (moment.value?.nodes ?? []).flatMap((node) =>
    node.terms.filter((_, i) => i % 2 === 1),
  );
  return [...new Set(terms)]
    .sort((a, b) => a - b)
    .slice(-KEY_TERMS)
    .join();
});

/** Samples have the colour of the newest entries. */
const sampleTerm: ReadonlySignal<number> = computed(() => Number(logTerms.value.split(',').at(-1)));

const MESSAGES: readonly (readonly [kind: MessageKind, name: string, meaning: string])[] = [
  ['append', 'entries', 'New log entries from the leader.'],
  ['reply', 'reply', 'A follower acknowledges or rejects them.'],
  ['heartbeat', 'heartbeat', 'A heartbeat, its reply, or a handshake.'],
  ['vote', 'vote', 'A request or reply in a vote or pre-vote.'],
  ['client', 'request', 'A forwarded read or write, or its result.'],
  ['snapshot', 'snapshot', 'The database, for a node that is far behind.'],
];

const CELLS: readonly (readonly [state: CellState, meaning: string])[] = [
  ['written', 'Not yet synced. A power failure can lose it.'],
  ['synced', 'On this disk, not yet known to be committed.'],
  ['committed', 'Synced on a majority, so it is never lost.'],
  ['applied', 'Executed in this node’s SQLite database.'],
  ['compacted', 'Replaced by a checkpoint of the database.'],
];

const ROLES: readonly (readonly [classes: string, name: string, meaning: string])[] = [
  ['leader running', 'leader', 'Orders all writes during its term.'],
  ['follower', 'follower', 'Replicates the leader’s log.'],
  [
    'pre-vote',
    'pre-vote',
    'Has no leader, and asks whether it could win. Its term does not rise, so a cut-off node disrupts nothing.',
  ],
  ['candidate', 'candidate', 'Won the pre-vote, raised its term and requests votes.'],
  ['learner', 'learner', 'Receives the log, but does not vote.'],
  ['paused', 'paused', 'Frozen, with its memory intact.'],
  ['dead', 'dead', 'Stopped. Only its disk remains.'],
];

function Sample({
  draw,
}: {
  readonly draw: (context: CanvasRenderingContext2D, term: number) => void;
}): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  const term = sampleTerm.value;
  useEffect(() => {
    const element = canvas.current!;
    // Fires once at first, and again when a hidden panel is shown.
    const observer = new ResizeObserver(() => {
      const { context, width, height } = fitCanvas(element);
      context.clearRect(0, 0, width, height);
      draw(context, term);
    });
    observer.observe(element);
    return () => observer.disconnect();
  }, [term, theme.value]);
  return <canvas ref={canvas} class="sample" />;
}

export function CellSample({ state }: { readonly state: CellState }): JSX.Element {
  const box = { x: 2, y: 2, width: 12, height: 12 };
  return <Sample draw={(context, term) => drawCell(context, box, state, term)} />;
}

function MessageSample({ kind }: { readonly kind: MessageKind }): JSX.Element {
  return <Sample draw={(context, term) => drawMessage(context, CENTRE, kind, term)} />;
}

function ArcSample(): JSX.Element {
  return <Sample draw={(context, term) => drawArc(context, CENTRE, 6, 0.6, term)} />;
}

export function TermKey(): JSX.Element {
  return (
    <span class="key term-key" aria-hidden="true">
      {logTerms.value
        .split(',')
        .filter(Boolean)
        .map((term) => (
          <span key={term} class="chip" style={{ '--term': termVariable(Number(term)) }}>
            term {term}
          </span>
        ))}
    </span>
  );
}

/** Explains the labels beside the nodes. */
export function RingWords(): JSX.Element {
  return (
    <p class="soft ring-words">
      <dfn>entry</dfn>: last committed log record · <dfn>hash</dfn>: database checksum
    </p>
  );
}

export function RingKey(): JSX.Element {
  return (
    <div class="key ring-key">
      {MESSAGES.slice(0, 5).map(([kind, name]) => (
        <span key={kind} class={kind === 'client' ? 'key-extra' : ''} aria-hidden="true">
          <MessageSample kind={kind} /> {name}
        </span>
      ))}
      <span class="key-extra" aria-hidden="true">
        <ArcSample /> timeout
      </span>
      <LegendButton />
    </div>
  );
}

export function LegendButton(): JSX.Element {
  return (
    <button
      type="button"
      class="button legend-button"
      aria-haspopup="dialog"
      onClick={() => {
        isOpen.value = true;
      }}
    >
      Legend
    </button>
  );
}

function Item(props: {
  readonly name: string;
  readonly sample?: JSX.Element;
  readonly children: ComponentChildren;
}): JSX.Element {
  return (
    <>
      <dt>
        {props.sample ?? <span class="sample" />}
        {props.name}
      </dt>
      <dd class="soft">{props.children}</dd>
    </>
  );
}

export function Legend(): JSX.Element | null {
  if (!isOpen.value) return null;
  const colour = { '--term': termVariable(sampleTerm.value) };
  return (
    <Dialog
      title="Legend"
      wide
      close={() => {
        isOpen.value = false;
      }}
    >
      <div class="legend" role="group" aria-label="Marks and keys" tabIndex={0}>
        <section>
          <h3>
            Nodes <SourceBadge path={SOURCES.node} of="a node" />
            <SourceBadge path={SOURCES.elections} of="elections" />
          </h3>
          <dl>
            {ROLES.map(([classes, name, meaning]) => (
              <Item
                key={name}
                name={name}
                sample={
                  <span class={`sample ${classes}`} style={colour}>
                    <span class="node-disc" />
                  </span>
                }
              >
                {meaning}
              </Item>
            ))}
            <Item name="arc" sample={<ArcSample />}>
              The election timeout. A heartbeat resets it. When it closes, a pre-vote starts.
            </Item>
            <Item name="term" sample={<span class="sample chip" style={colour} />}>
              Each election starts a term. Nodes, messages and log cells have their term’s colour.
            </Item>
            <Item name="entry">The last log entry that the node knows is committed.</Item>
            <Item name="hash">A hash of the node’s database. Equal hashes mean equal data.</Item>
          </dl>
        </section>
        <section>
          <h3>Simulated time</h3>
          <p class="soft">
            The code is real. The clock, network and disks are simulated, and a message takes{' '}
            {LATENCY_MS[0]} to {LATENCY_MS[1]} ms so that you can watch it. The times on this page
            are not benchmarks.
          </p>
        </section>
        <section>
          <h3>
            Messages <SourceBadge path={SOURCES.wires} of="messages" />
          </h3>
          <dl>
            {MESSAGES.map(([kind, name, meaning]) => (
              <Item key={kind} name={name} sample={<MessageSample kind={kind} />}>
                {meaning}
              </Item>
            ))}
            <Item name="held up" sample={<Sample draw={drawHeldUp} />}>
              A message that is delayed or blocked.
            </Item>
            <Item
              name="cut link"
              sample={<Sample draw={(context) => drawCross(context, CENTRE)} />}
            >
              Blocked both ways. A bar blocks one way.
            </Item>
          </dl>
        </section>
        <section>
          <h3>Log cells</h3>
          <dl>
            {CELLS.map(([state, meaning]) => (
              <Item key={state} name={state} sample={<CellSample state={state} />}>
                {meaning}
              </Item>
            ))}
          </dl>
        </section>
        <section>
          <h3>Timeline and keys</h3>
          <p class="soft">
            Tall marks are elections, marks below the line are faults, and marks above it are your
            statements. An action in the past continues the run from there.
          </p>
          <p class="soft wide-only">
            <kbd>Space</kbd> plays or pauses, <kbd>←</kbd> <kbd>→</kbd> move in time, <kbd>1</kbd>{' '}
            to <kbd>7</kbd> select a node, <kbd>K</kbd> kills it, <kbd>P</kbd> pauses it, and{' '}
            <kbd>/</kbd> focuses SQL.
          </p>
        </section>
      </div>
    </Dialog>
  );
}

function drawHeldUp(context: CanvasRenderingContext2D): void {
  drawMessage(context, CENTRE, 'heartbeat', 0);
  ringAround(context, CENTRE, 5.5, currentColours().doubt);
}
