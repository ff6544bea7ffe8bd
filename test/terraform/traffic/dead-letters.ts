import { PubSub } from '@google-cloud/pubsub';
import { openToolkit } from '../../../src/connect/open.ts';
import { attribute } from '../../../src/shared/core/message.ts';
import { hangMs, until } from '../../support/time/until.ts';
import { text } from '../provider/values.ts';
import type { TrafficEnv } from './messages.ts';

/**
 * Publishes a malformed message to each input topic.
 *
 * @returns a finding for each function whose dead-letter subscription does not hold exactly that
 * message
 */
export async function deadLetters({
  projectId,
  outputs,
  stage,
}: TrafficEnv): Promise<readonly string[]> {
  const { pubsub: broker } = stage.emulator;
  const { final, delayed } = outputs.topics as Record<string, string>;
  const keeping = Object.entries(outputs.dead_letter_subscriptions as Record<string, string>);
  if (keeping.length === 0) return ['the deployment has no subscription for dead letters'];
  const pubsub = new PubSub({ projectId, apiEndpoint: broker.address, emulatorMode: true });
  try {
    for (const topic of [final, delayed])
      if (topic)
        await pubsub
          .topic(topic)
          .publishMessage({ data: Buffer.from('hopeless'), attributes: { [attribute.key]: '' } });
    const names = keeping.map(([, name]) => name);
    await until(`each of ${names.join(', ')} has a dead letter`, () =>
      names.every((name) => broker.backlog(name) > 0),
    );
    return keeping.flatMap(([who, name]) => {
      const reasons = broker
        .messages(name)
        .map(({ message }) => message.attributes[attribute.deadReason]);
      return reasons.join() === 'malformed'
        ? []
        : [`${name} keeps ${reasons.length} letters of ${who}; it must be one, which is malformed`];
    });
  } finally {
    await pubsub.close();
  }
}

/**
 * Discards the dead letters in the database, and fires the Cloud Scheduler jobs until the
 * dead-letter subscriptions are empty too.
 */
export async function discardDeadLetters({ projectId, outputs, stage }: TrafficEnv): Promise<void> {
  const jobs = stage.cloud.all('google_cloud_scheduler_job').map(({ values }) => text(values.name));
  if (jobs.length === 0) return;
  const database = stage.cloudSql?.postgres.database;
  const environment = await stage.environment(outputs.connect_environment);
  const ptk = await openToolkit({ relay: false, ...(database && { database }) }, environment);
  await ptk.deadLetters.discard({ reason: 'malformed' }).finally(() => ptk.close());
  const emptied = jobs.map((job) => {
    const name = `projects/${projectId}/subscriptions/${job.replace(/\w+$/, 'dead-letter')}`;
    const isEmpty = async () => {
      await stage.fire(job);
      return stage.emulator.pubsub.backlog(name) === 0;
    };
    return until(`${name} is empty`, isEmpty, hangMs, 1_000);
  });
  await Promise.all(emptied);
}
