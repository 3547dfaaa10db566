/** Draws the nodes' logs, one lane per node. */
import { type ReadonlySignal, useComputed, useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { NodeView } from '../sim/protocol.ts';
import { onFrame } from './animation-loop.ts';
import { currentColours, fitCanvas } from './colours.ts';
import type { Moment } from './history.ts';
import { CellSample, TermKey } from './legend.tsx';
import { type CellState, drawCell } from './marks.ts';
import { SourceBadge } from './source-badge.tsx';
import { SOURCES } from './sources.ts';
import { at, history, moment, seconds } from './store.ts';

const CELL = 19;
const NAME = 34;
const TOP = 17;
const DOWN_ALPHA = 0.4;
/** Number of recent log entries that a frame describes. */
const RECENT_ENTRIES = 64;

const KEY_STATES = ['written', 'synced', 'committed', 'applied'] as const;

interface Layout {
  readonly first: number;
  readonly last: number;
  readonly lane: number;
}

function layoutOf(nodes: readonly NodeView[], width: number, height: number): Layout {
  const newest = Math.max(1, ...nodes.map((node) => node.last));
  const columns = Math.min(RECENT_ENTRIES, Math.max(4, Math.floor((width - NAME - 6) / CELL)));
  const first = Math.max(1, newest - columns + 1);
  const lane = Math.min(30, Math.max(11, (height - TOP - 4) / Math.max(1, nodes.length)));
  return { first, last: first + columns - 1, lane };
}

function termOf(node: NodeView, index: number): number {
  if (index > node.last) return 0;
  for (let i = node.terms.length - 2; i >= 0; i -= 2) {
    if (node.terms[i]! <= index) return node.terms[i + 1]!;
  }
  return -1;
}

function isDown({ state }: NodeView): boolean {
  return state === 'dead' || state === 'failed';
}

function stateOf(node: NodeView, index: number): string {
  if (index > node.last) return isDown(node) ? 'down' : 'missing';
  if (termOf(node, index) < 0) return 'compacted';
  if (isDown(node)) return 'on disk';
  if (index <= node.applied) return 'applied';
  if (index <= node.commit) return 'committed';
  return index <= node.durable ? 'synced' : 'not synced';
}

function draw(canvas: HTMLCanvasElement, shown: Moment, cursor: number): Layout {
  const { context, width, height } = fitCanvas(canvas);
  const { soft, ink, line, mono } = currentColours();
  const layout = layoutOf(shown.nodes, width, height);
  context.clearRect(0, 0, width, height);
  context.font = `11px ${mono}`;
  context.textBaseline = 'middle';
  context.fillStyle = soft;
  context.textAlign = 'center';
  for (let index = layout.first; index <= layout.last; index++) {
    if (index % 5 === 0) context.fillText(String(index), xOf(layout, index) + CELL / 2, 9);
  }
  if (cursor >= layout.first && cursor <= layout.last) {
    context.strokeStyle = line;
    context.fillStyle = currentColours().raised;
    context.fillRect(xOf(layout, cursor) - 1, 0, CELL, TOP + layout.lane * shown.nodes.length);
  }
  const high = Math.min(layout.lane - 3, 18);
  shown.nodes.forEach((node, row) => {
    const y = TOP + row * layout.lane;
    const down = isDown(node);
    context.textAlign = 'left';
    context.fillStyle = down ? soft : ink;
    context.fillText(`n${node.id}`, 2, y + layout.lane / 2);
    if (down && node.last < layout.first) {
      context.fillText('down', NAME, y + layout.lane / 2);
      return;
    }
    // A stopped node's log is still on its disk.
    context.globalAlpha = down ? DOWN_ALPHA : 1;
    for (let index = layout.first; index <= Math.min(layout.last, node.last); index++) {
      const box = {
        x: xOf(layout, index),
        y: y + (layout.lane - high) / 2,
        width: CELL - 3,
        height: high,
      };
      drawCell(context, box, cellState(node, index), termOf(node, index));
    }
    context.globalAlpha = 1;
  });
  return layout;
}

function xOf({ first }: Layout, index: number): number {
  return NAME + (index - first) * CELL;
}

function cellState(node: NodeView, index: number): CellState {
  if (termOf(node, index) < 0) return 'compacted';
  if (index <= node.applied) return 'applied';
  if (index <= node.commit) return 'committed';
  return index <= node.durable ? 'synced' : 'written';
}

export function LogView(): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  const cursor = useSignal(0);
  const isDropped = useComputed(() => {
    return (moment.value?.nodes ?? []).some((node) => {
      return !isDown(node) && (node.terms[0] ?? 1) > Math.max(1, node.last - RECENT_ENTRIES + 1);
    });
  });
  const layout = useRef<Layout>({ first: 1, last: 1, lane: 20 });
  const drawn = useRef<{ shown: Moment | null; cursor: number; key: string }>({
    shown: null,
    cursor: 0,
    key: '',
  });

  useEffect(() => {
    const element = canvas.current!;
    return onFrame(() => {
      const shown = moment.value;
      if (element.clientWidth === 0) return;
      if (shown === null) {
        // A new run is starting. Resizing clears the previous run's log.
        element.width = 0;
        return;
      }
      const key = `${element.clientWidth} ${element.clientHeight} ${currentColours().ink}`;
      const { current } = drawn;
      // Frames share unchanged node objects, so identity shows whether to redraw.
      const same = shown.nodes.every((node, i) => node === current.shown?.nodes[i]);
      if (same && current.cursor === cursor.value && current.key === key) return;
      drawn.current = { shown, cursor: cursor.value, key };
      layout.current = draw(element, shown, cursor.value);
    });
  }, []);

  function hover(event: PointerEvent): void {
    const { left } = canvas.current!.getBoundingClientRect();
    const index = layout.current.first + Math.floor((event.clientX - left - NAME) / CELL);
    const newest = Math.max(0, ...(moment.value?.nodes ?? []).map((node) => node.last));
    cursor.value = index >= 1 && index <= newest ? index : 0;
  }

  function key(event: KeyboardEvent): void {
    const newest = Math.max(0, ...(moment.value?.nodes ?? []).map((node) => node.last));
    if (event.key !== 'ArrowLeft' && event.key !== 'ArrowRight') return;
    event.preventDefault();
    event.stopPropagation();
    const from = cursor.value === 0 ? newest + 1 : cursor.value;
    const next = from + (event.key === 'ArrowLeft' ? -1 : 1);
    cursor.value = Math.max(1, Math.min(newest, next));
  }

  return (
    <section class="panel log" aria-labelledby="log-title">
      <header class="panel-head">
        <h2 id="log-title">Log</h2>
        <SourceBadge path={SOURCES.log} of="the log on each disk" />
        <TermKey />
        <span class="key push" aria-hidden="true">
          {KEY_STATES.map((state) => (
            <span key={state}>
              <CellSample state={state} /> {state}
            </span>
          ))}
          {isDropped.value && (
            <span class="key-extra">
              <CellSample state="compacted" /> compacted
            </span>
          )}
        </span>
      </header>
      <div
        class="log-box"
        role="application"
        tabIndex={0}
        aria-label="Log of each node; left and right arrows move over the entries"
        aria-describedby="log-entry"
        onKeyDown={key}
      >
        <canvas ref={canvas} class="log-canvas" onPointerMove={hover} onPointerDown={hover} />
      </div>
      <p id="log-entry" class="log-entry" aria-live="polite">
        <EntryText cursor={cursor} />
      </p>
    </section>
  );
}

/** Describes when each node synced the entry. */
function describeSyncs(nodes: readonly NodeView[], index: number): string {
  const words: string[] = [];
  for (const { id, state } of nodes) {
    const since = state === 'dead' ? null : history.syncs.since(id, index, at.value);
    if (since !== null) words.push(`n${id} ${seconds(since)}`);
  }
  return words.join(', ');
}

function EntryText({ cursor }: { readonly cursor: ReadonlySignal<number> }): JSX.Element {
  const text = useComputed(() => {
    const index = cursor.value;
    const nodes = moment.value?.nodes ?? [];
    if (index === 0) return null;
    const holder = nodes.find((node) => termOf(node, index) > 0);
    const entry = holder && history.entries.get(`${index}/${termOf(holder, index)}`);
    const states = new Map<string, number[]>();
    for (const node of nodes) {
      const state = stateOf(node, index);
      states.set(state, [...(states.get(state) ?? []), node.id]);
    }
    const who = [...states].map(
      ([state, ids]) => `${state}: ${ids.map((id) => `n${id}`).join(' ')}`,
    );
    const synced = describeSyncs(nodes, index);
    if (synced !== '') who.push(`synced: ${synced}`);
    const text =
      holder === undefined
        ? 'compacted on every node'
        : `term ${entry?.term ?? 0} · ${entry?.text ?? ''}`;
    return { text: `${index} · ${text}`, who: who.join(' · ') };
  });
  const shown = text.value;
  if (shown === null)
    return (
      <span class="soft log-hint">
        Each cell is a log entry, such as a write. Point at one to read it.
      </span>
    );
  return (
    <>
      <span class="mono" title={shown.text}>
        {shown.text}
      </span>{' '}
      <span class="soft" title={shown.who}>
        {shown.who}
      </span>
    </>
  );
}
