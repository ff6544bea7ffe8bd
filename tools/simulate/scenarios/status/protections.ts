import { force, setValue } from '../../planting/mutations.ts';
import type { Protection } from '../../planting/protection.ts';

/** What lets `status` tell a backlog from a fault. */
export const statusProtections: readonly Protection[] = [
  { name: 'stored work behind a backlog is not overdue', bug: force(true) },
  { name: 'a message in the backlog of its subscription is not missing', bug: force(true) },
  { name: 'a stream that newer messages overtake is reported', bug: setValue('true') },
  { name: 'a backlog that is being published is not overdue', bug: force(false) },
  { name: 'a publish that is in flight has not failed', bug: setValue('entry.attempts') },
];
