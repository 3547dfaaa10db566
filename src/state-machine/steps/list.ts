/** The steps of every state machine. Their order decides the results of released logs, so never reorder them. */

import { CatalogStep } from './catalog/step.ts';
import type { StepClass } from './contract.ts';
import { EngineChangeStep } from './engine-change/step.ts';
import { ErasureStep } from './erasure/step.ts';
import { GuardStep } from './guard/step.ts';
import { MoveStep } from './move/step.ts';
import { OutageStep } from './outage.ts';
import { RebuildStep } from './rebuild/step.ts';
import { RestoreStep } from './restore/step.ts';
import { TimelineStep } from './timeline/step.ts';

export const STEPS: readonly StepClass[] = [
  RestoreStep,
  // It can still fail a change of the catalog, so it precedes the step that acts on that change.
  MoveStep,
  GuardStep,
  CatalogStep,
  ErasureStep,
  EngineChangeStep,
  RebuildStep,
  // It must follow every step that changes pages.
  TimelineStep,
  OutageStep,
];
