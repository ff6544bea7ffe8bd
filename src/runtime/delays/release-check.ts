import { invalid } from '../../shared/core/errors.ts';
import { mayReleaseDelays } from '../../shared/registry/registry.ts';
import type { RuntimeContext } from '../context/context.ts';
import { probe } from '../context/readiness.ts';

type Parts = Pick<RuntimeContext, 'config' | 'dueWork' | 'registry' | 'storeSetup' | 'system'>;

/**
 * Checks that something will release a delayed message that gets no task: this process, or another
 * that has registered in its database.
 * @throws INVALID_SETTINGS, NOT_FOUND, STORE_UNAVAILABLE
 */
export async function checkReleaseWithoutQueue(parts: Parts): Promise<void> {
  const { config, dueWork, system } = parts;
  await parts.storeSetup.requireDelays();
  const { cpu, isThrottled } = config.platform;
  // A program without receivers that sets `cpu` is a job or an API, with a tick of its own.
  if (dueWork.isRun || !isThrottled || (cpu === 'requests' && !dueWork.hasReceiver)) return;
  const registry = await probe(config.settings, system.clock, 'the database', parts.registry());
  if (!mayReleaseDelays(registry, system.clock.nowMs()))
    throw invalid(
      "nothing would publish this delayed message, because this service has no CPU between requests, no queue, and no sign of a tick: pass queues and release to connect, or set TASK_QUEUES (`terraform output task_queues`); or mount ptk.work at startup, and have a schedule call it; or, if the service always has CPU, pass cpu: 'always' to connect",
    );
  dueWork.isRun = true;
}
