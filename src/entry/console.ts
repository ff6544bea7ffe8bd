export { type ConsoleOptions, consoleHandler } from '../console/console.ts';
export type { Access, Caller } from '../console/guard.ts';
