/** What is said to people beside the facts. Few need it, so that it is loaded apart. */

export { callName } from '../../modules/operations.ts';
export { shorten, statementOf } from '../../telemetry/statement-text.ts';
export { explain } from './explain.ts';
export { withTexts } from './metric-texts.ts';
