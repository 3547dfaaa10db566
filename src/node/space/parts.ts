/** The parts that look after disk space, memory and planner statistics. */

import type { Node } from '../node.ts';
import type { NodePart } from '../part.ts';
import { PlannerStatistics } from './statistics.ts';

export function diskSpace(node: Node): NodePart {
  return { tick: () => node.disk.step() };
}

export function idleDatabases(node: Node): NodePart {
  return {
    maintain() {
      if (!node.pristine) node.replica.stateMachine.databases.closeIdle(node.now());
    },
  };
}

export function checkpoints(node: Node): NodePart {
  return {
    maintain() {
      if (!node.pristine) node.checkpointer.consider();
    },
    stop: (error) => node.checkpointer.stop(error),
  };
}

export function reclaiming(node: Node): NodePart {
  return {
    maintain() {
      if (!node.pristine) node.reclaimer.consider(node.disk.isFull);
    },
  };
}

export function plannerStatistics(node: Node): NodePart {
  const statistics = new PlannerStatistics(node);
  return {
    maintain() {
      if (!node.pristine) statistics.step();
    },
  };
}
