export { type Pull, type PullParts, startPull } from '../shared/transports/pull.ts';
