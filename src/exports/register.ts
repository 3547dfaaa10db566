/** `quorlite/register`: preload it to run a program that uses SQLite on Quorlite, without changing its code. */
import { answerFileChecks } from '../drivers/register/file-checks.ts';
import { replaceModules } from '../drivers/register/modules.ts';

Reflect.set(globalThis, Symbol.for('quorlite/register'), true);
replaceModules();
answerFileChecks();
