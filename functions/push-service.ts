import type { HttpCall } from '../src/runtime/context/http.ts';
import type { PushAnswer } from '../src/shared/backends/transports/push.ts';

/** A deployed function without its HTTP glue. */
export type PushService = {
  readonly push: (call: Omit<HttpCall, 'readBody'>) => Promise<PushAnswer>;
  /** Keyed by the path that a schedule posts to. */
  readonly commands?: Readonly<Record<string, () => Promise<object>>>;
  readonly isReady?: () => Promise<boolean>;
  /** If set, a wrapped push far beyond Pub/Sub's limits is refused unparsed, and reported here. */
  readonly onRefusedShape?: (reason: string) => void;
};
