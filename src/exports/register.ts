/** `quorlite/register`: preload it to run a program that uses SQLite on Quorlite, without changing its code. */
import { install } from '../features/drop-in/register/install.ts';

install(null, null);
