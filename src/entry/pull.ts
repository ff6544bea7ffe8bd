export { type Pull, startPull } from '../low-level/pull.ts';
export type { PullParts } from '../shared/backends/transports/pull.ts';
