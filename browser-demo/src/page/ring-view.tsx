/**
 * The interactive ring of nodes. A click selects a node or message, and a drawn line partitions the
 * network.
 */
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { MessageView, NodeView } from '../sim/protocol.ts';
import { onFrame, prefersReducedMotion } from './animation-loop.ts';
import { holder, LockIcon } from './billing-panel.tsx';
import { termVariable } from './colours.ts';
import type { Point } from './marks.ts';
import { drawRing, nodePosition, type Place, sideOf } from './ring.ts';
import { SourceBadge } from './source-badge.tsx';
import { MESSAGE_SOURCES } from './sources.ts';
import {
  act,
  failure,
  history,
  isLoaded,
  moment,
  pick,
  picked,
  progress,
  restart,
  seed,
  selected,
  setPlaying,
} from './store.ts';

/** Hit radius around a message, in CSS pixels. */
const HIT_RADIUS = 14;
/** Approximate size of the message menu, in CSS pixels. */
const MENU_WIDTH = 330;
const MENU_HEIGHT = 130;
/** A ring with more nodes gets a larger layout. */
const INITIAL_NODES = 5;
/** A shorter line is a click. */
const SHORTEST_LINE = 40;

export function RingView(): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  const box = useSignal({ width: 0, height: 0 });
  const line = useRef<[Point, Point] | null>(null);
  const positions = useRef<{ readonly message: MessageView; readonly place: Point }[]>([]);

  useEffect(() => {
    const element = canvas.current!;
    const observer = new ResizeObserver(() => {
      box.value = { width: element.clientWidth, height: element.clientHeight };
    });
    observer.observe(element);
    const stop = onFrame((at) => {
      if (moment.value === null || element.clientWidth === 0) return;
      positions.current = drawRing(element, {
        moment: moment.value,
        at,
        history,
        line: line.current,
        picked: picked.value?.id ?? 0,
        still: prefersReducedMotion(),
      });
    });
    return () => {
      observer.disconnect();
      stop();
    };
  }, []);

  function point(event: PointerEvent): Point {
    const { left, top } = canvas.current!.getBoundingClientRect();
    return { x: event.clientX - left, y: event.clientY - top };
  }

  function down(event: PointerEvent): void {
    const place = point(event);
    picked.value = null;
    line.current = [place, place];
    canvas.current!.setPointerCapture(event.pointerId);
  }

  function move(event: PointerEvent): void {
    if (line.current !== null) line.current = [line.current[0], point(event)];
  }

  function up(): void {
    const drawn = line.current;
    line.current = null;
    if (drawn === null) return;
    const length = Math.hypot(drawn[1].x - drawn[0].x, drawn[1].y - drawn[0].y);
    if (length < SHORTEST_LINE) pickAt(drawn[0]);
    else split(drawn);
  }

  function pickAt(place: Point): void {
    const distance = (other: Point): number => Math.hypot(other.x - place.x, other.y - place.y);
    const near = positions.current
      .filter(({ place: other }) => distance(other) < HIT_RADIUS)
      .sort((a, b) => distance(a.place) - distance(b.place))[0];
    if (near !== undefined) pick(near.message);
  }

  function split(drawn: readonly [Point, Point]): void {
    const { width, height } = box.value;
    const nodes = moment.value?.nodes ?? [];
    const groups: [number[], number[]] = [[], []];
    nodes.forEach(({ id }, i) => {
      groups[sideOf(drawn, nodePosition(i, nodes.length, width, height))]!.push(id);
    });
    if (groups[0].length > 0 && groups[1].length > 0) act({ type: 'partition', groups });
  }

  /** Positions the menu at the message, clamped to the ring's box. */
  function placeOfPicked({ id }: MessageView): Point {
    const { width, height } = box.value;
    const found = positions.current.find(({ message }) => message.id === id)?.place;
    const { x, y } = found ?? { x: width / 2, y: height / 2 };
    const inside = (value: number, low: number, high: number): number => {
      return Math.max(low, Math.min(high, value));
    };
    return {
      x: inside(x, MENU_WIDTH / 2, width - MENU_WIDTH / 2),
      y: inside(y, 0, height - MENU_HEIGHT),
    };
  }

  const { width, height } = box.value;
  const nodes = moment.value?.nodes ?? [];
  return (
    <div class={nodes.length > INITIAL_NODES ? 'ring many' : 'ring'}>
      <canvas
        ref={canvas}
        class="ring-canvas"
        aria-hidden="true"
        onPointerDown={down}
        onPointerMove={move}
        onPointerUp={up}
        onPointerCancel={() => {
          line.current = null;
        }}
      />
      {width > 0 &&
        nodes.map((node, i) => (
          <NodeButton
            key={node.id}
            node={node}
            place={nodePosition(i, nodes.length, width, height)}
          />
        ))}
      {picked.value !== null && (
        <MessageMenu
          key={picked.value.id}
          message={picked.value}
          place={placeOfPicked(picked.value)}
          close={() => setPlaying(true)}
        />
      )}
      {failure.value !== '' && <Failure />}
      <p class="ring-empty soft" role="status">
        {failure.value === '' && loadingText(nodes.length)}
      </p>
    </div>
  );
}

function loadingText(nodes: number): string {
  if (progress.value !== null) return `Replaying the run: ${Math.round(progress.value * 100)} %`;
  if (nodes > 0) return '';
  return isLoaded.value ? 'Starting five nodes…' : 'Downloading SQLite…';
}

function Failure(): JSX.Element {
  return (
    <div class="failure" role="alert">
      <p>{failure.value}</p>
      {isLoaded.value ? (
        <button
          type="button"
          class="button"
          onClick={() => restart({ seed: seed.value, inputs: [] })}
        >
          Start again
        </button>
      ) : (
        <button type="button" class="button" onClick={() => location.reload()}>
          Reload
        </button>
      )}
    </div>
  );
}

function NodeButton({
  node,
  place,
}: {
  readonly node: NodeView;
  readonly place: Place;
}): JSX.Element {
  const { id, role, state, term, commit, applied, hash } = node;
  const word = state === 'running' ? role : state;
  const down = state === 'dead' || state === 'failed';
  return (
    <button
      type="button"
      class={`node ${state} ${role} ${place.radius < 38 ? 'small' : ''}`}
      style={{
        left: `${place.x}px`,
        top: `${place.y}px`,
        '--node-radius': `${place.radius}px`,
        '--term': down ? 'var(--line)' : termVariable(term),
      }}
      title={down ? node.why : `Applied up to entry ${applied}`}
      aria-pressed={selected.value === id}
      onClick={() => {
        selected.value = selected.value === id ? 0 : id;
      }}
    >
      <span class="node-disc">
        <span class="node-name">n{id}</span>
        <span class="node-role">{word}</span>
      </span>
      {holder.value === id && (
        <span class="node-lock">
          <LockIcon />
        </span>
      )}
      <span class="node-facts" data-side={place.labels}>
        {down ? (
          <span>{node.why === '' ? 'disk intact' : 'stopped'}</span>
        ) : (
          <>
            <span class="node-term">term {term}</span>
            <span title="Commit index: the latest entry that this node knows is committed">
              entry {commit}
            </span>
            {hash !== '' && (
              <span
                class="node-hash"
                title="Database hash: nodes with the same data have the same hash"
              >
                hash <span class="mono">{hash.slice(0, 4)}</span>
              </span>
            )}
          </>
        )}
      </span>
    </button>
  );
}

function MessageMenu(props: {
  readonly message: MessageView;
  readonly place: Point;
  readonly close: () => void;
}): JSX.Element {
  const { message, place, close } = props;
  const { id, from, to, text, kind } = message;
  function choose(what: 'drop' | 'duplicate' | 'delay'): void {
    act({ type: 'message', id, act: what });
    close();
  }
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.querySelector('button')?.focus(), []);
  return (
    <div
      ref={box}
      class="popover"
      style={{ left: `${place.x}px`, top: `${place.y}px` }}
      role="dialog"
      aria-label="message"
    >
      <p>
        <span class="mono">
          n{from} → n{to}
        </span>{' '}
        “{text}”
      </p>
      <SourceBadge path={MESSAGE_SOURCES[kind]} of="source of this message" />
      <div class="row">
        <button type="button" class="button" onClick={() => choose('drop')}>
          Drop
        </button>
        <button type="button" class="button" onClick={() => choose('delay')}>
          Delay
        </button>
        <button type="button" class="button" onClick={() => choose('duplicate')}>
          Duplicate
        </button>
        <button type="button" class="button plain" onClick={close}>
          Close
        </button>
      </div>
    </div>
  );
}
