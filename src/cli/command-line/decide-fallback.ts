import type { Invocation } from './invocation.ts';

type Name =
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
export type DatabaseCall = { [One in Name]: Invocation<One> }[Name];

/**
 * Whether a call must find its subject in Firestore before it falls back to Firestore, while the
 * database at DATABASE_URL is down or full. That Firestore may belong to another service, so a call
 * that writes needs a subject, and a call that only reads does not.
 */
export function needsSubject({ name, verb, flags, dialog }: DatabaseCall): boolean {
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
    // `message --retry` writes, but fails by itself if it finds no message.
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
