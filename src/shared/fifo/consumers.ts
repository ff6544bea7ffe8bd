import type { Revised } from '../core/ports.ts';

/** One subscription of a consumer (**wire**). The instants are by the store's clock, in ms with a fraction. */
export type Subscribed = {
  readonly name: string;
  /** The full name; empty if the subscription may not be read. */
  readonly topic: string;
  readonly filter: string;
  /** It did not exist yet at this instant; 0 if somebody else created it. */
  readonly absentMs: number;
  /** It existed at this instant: `beganMs`, or the earliest publish time that it has delivered. */
  readonly existedMs: number;
  /** When the consumer first subscribed to it. */
  readonly beganMs: number;
};

/** The subscriptions of a consumer (**wire**). It is rewritten while their backlog from before `beganMs` is being delivered. */
export type ConsumerRecord = Revised & { readonly v?: 1; readonly subscriptions: readonly Subscribed[] };
