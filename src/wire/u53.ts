export { getU53, setU53 } from './bytes.ts';
