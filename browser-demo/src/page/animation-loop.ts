/** The shared animation loop. */
import { drawTime } from './store.ts';

type Draw = (at: number) => void;

const drawers = new Set<Draw>();
let running = false;
const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

/** Calls `draw` on every animation frame with the virtual time. Returns an unsubscribe function. */
export function onFrame(draw: Draw): () => void {
  drawers.add(draw);
  if (!running) {
    running = true;
    requestAnimationFrame(loop);
  }
  return () => drawers.delete(draw);
}

export function prefersReducedMotion(): boolean {
  return reducedMotion.matches;
}

function loop(realMs: number): void {
  const at = drawTime(realMs);
  for (const draw of drawers) draw(at);
  requestAnimationFrame(loop);
}
