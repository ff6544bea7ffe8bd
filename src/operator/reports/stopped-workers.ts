import type { Config } from '../../runtime/config/config.ts';
import { shortName } from '../../shared/core/names.ts';
import type { RegisteredSubscription } from '../../shared/registry/registry.ts';
import type { MessageReport } from '../diagnosis/read-message.ts';
import { decidePulls } from '../subscriptions/decide-pulls.ts';
import { readEmulatorSubscriptions } from '../subscriptions/read-emulator.ts';

function mayWaitFor(
  { lives }: MessageReport,
  { consumer, topic }: RegisteredSubscription,
): boolean {
  const own = lives.filter((life) => life.consumer === consumer);
  if (own.length > 0)
    return own.some(({ diagnosis }) => !['done', 'dead'].includes(diagnosis.state));
  const topics = lives.flatMap((life) => (life.topic ? shortName(life.topic) : []));
  return topic === '' || topics.length === 0 || topics.includes(shortName(topic));
}

/** On the emulator, adds the subscriptions that no worker pulls, and for which the message may wait. */
export async function withStoppedWorkers(
  config: Config,
  registered: readonly RegisteredSubscription[],
  report: MessageReport,
) {
  const onEmulator = (await readEmulatorSubscriptions(config)) ?? [];
  const stopped = registered.filter(
    (one) => decidePulls(one, onEmulator, report.nowMs)?.isStopped && mayWaitFor(report, one),
  );
  return { ...report, stopped: [...new Set(stopped.map(({ name }) => name))] };
}
