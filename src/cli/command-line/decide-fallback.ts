import type { Invocation } from './invocation.ts';

type DatabaseCommandName =
  | 'status'
  | 'message'
  | 'restored'
  | 'erase'
  | 'consumer'
  | 'dead-letters'
  | 'redrive'
  | 'fifo'
  | 'subscriptions'
  | 'delay'
  | 'relay';

/** A call of a command that works on the toolkit's data. */
export type DatabaseCall = { [One in DatabaseCommandName]: Invocation<One> }[DatabaseCommandName];

/**
 * Whether a call writes. While the database at DATABASE_URL is down or full, a writing call falls
 * back to Firestore only if the data to change is there, because that Firestore database may belong
 * to another service.
 */
export function changesData({ name, verb, flags, dialog }: DatabaseCall): boolean {
  if ('dry-run' in flags && flags['dry-run']) return false;
  switch (name) {
    case 'subscriptions':
    case 'restored':
      return true;
    case 'erase':
    case 'consumer':
      return flags.yes || dialog?.ask !== undefined;
    case 'dead-letters':
      return verb !== 'groups' && verb !== 'list' && verb !== 'show';
    // `message --retry` writes, but needs no such check, because it fails if it finds no message.
    case 'message':
    case 'status':
      return false;
    case 'relay':
      return true;
    case 'redrive':
      return !flags.list;
    case 'fifo':
      return verb !== 'blocked' && verb !== 'status';
    case 'delay':
      return verb === 'cancel' || verb === 'reschedule' || verb === 'repair';
  }
}
