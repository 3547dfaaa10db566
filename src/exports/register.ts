/** `quorlite/register`: preload it to run a program that uses SQLite on Quorlite, without changing its code. */
import { answerFileChecks } from '../drivers/register/file-checks.ts';
import { install } from '../drivers/register/install.ts';

install(null, null);
answerFileChecks();
