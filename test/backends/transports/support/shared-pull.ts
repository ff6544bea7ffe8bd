import { planOf } from '../../../../src/low-level/retry-plans.ts';
import { createControls } from '../../../../src/runtime/consume/controls.ts';
import {
  type PullParts,
  type PullRules,
  startSharedPull,
} from '../../../../src/shared/backends/transports/pull.ts';
import type { Handler } from '../../../../src/shared/core/delivery.ts';
import { withoutDedup } from '../../../../src/shared/dedup/without-dedup.ts';
import { createIsolation } from '../../../../src/shared/execution/admission.ts';
import { createExecutor } from '../../../../src/shared/execution/executor.ts';
import { followDirectives } from '../../../../src/shared/fifo/directives/follow.ts';
import { keptDeadLetters, silentLog } from '../../../../src/testing/doubles.ts';
import { FakeSubscription } from '../../../support/fakes/fake-subscription.ts';
import { manualSystem } from '../../../support/time/manual-system.ts';

type Given = Pick<PullParts, 'options'> &
  Pick<PullRules, 'ordering'> & { readonly perSecond?: number };

/** Starts a pull subscriber as `subscribe` does, but on fake Pub/Sub streams and a manual clock. */
export function sharedPull(sink: Handler, { perSecond, ordering = false, ...given }: Given = {}) {
  const system = manualSystem();
  const streams: FakeSubscription[] = [];
  /** The flow control limit of each stream that was opened. */
  const limits: number[] = [];
  const extraStream = () => {
    const stream = new FakeSubscription(system.clock.nowMs);
    stream.setOptions = ({ flowControl }: { flowControl?: { maxMessages: number } }) =>
      flowControl && limits.push(flowControl.maxMessages);
    streams.push(stream);
    return stream as never;
  };
  const fake: FakeSubscription = extraStream();
  const directives = followDirectives({ store: async () => undefined, system, log: silentLog });
  const made = createControls(
    { system, log: silentLog, isolation: createIsolation(), directives },
    { name: 's', consumer: { name: 's' }, perSecond },
  );
  const guarded = withoutDedup(
    { consumer: 's', system, log: silentLog },
    createExecutor({ consumer: 's', system, log: silentLog }, sink, { admission: made.admission }),
    planOf(undefined, 0),
  ).deliver;
  const pull = startSharedPull(
    {
      subscription: fake as never,
      extraStream,
      deadLetters: keptDeadLetters(),
      system,
      log: silentLog,
      ...given,
      handle: guarded,
    },
    { ordering, pace: made.pace },
  );
  const controls = made.of(
    pull,
    { slots: 100, slowMs: 60_000, hungMs: 3_600_000 },
    () => undefined,
  );
  const close = () => Promise.all([made.close(0), pull.close()]);
  return {
    fake,
    streams,
    limits,
    pull,
    controls,
    guarded,
    close,
    clock: system.clock,
    advance: (ms = 0) => system.time.advance(ms),
  };
}

/** A handler that blocks until the test lets it finish. */
export function heldHandler() {
  const started: string[] = [];
  const ends = new Map<string, (returned: unknown) => void>();
  const handle: Handler = ({ messageId }) => {
    started.push(messageId);
    return new Promise((resolve) => ends.set(messageId, resolve));
  };
  return { started, handle, end: (id: string, returned?: unknown) => ends.get(id)?.(returned) };
}
