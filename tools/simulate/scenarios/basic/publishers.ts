import { createPublisher } from '../../../../src/low-level/publisher.ts';
import type { Outgoing } from '../../../../src/runtime/context/message.ts';
import { untilDone } from '../../engine/retry-until-done.ts';
import { topics } from '../../toolkit/settings.ts';
import { type Act, minute, type Sent, startMs } from './plan.ts';
import type { Program } from './process.ts';
import type { World } from './run.ts';

/** Makes the service's processes publish, cancel and reschedule messages at the planned times. */
export function startCallers(world: World): void {
  const { plan, time } = world;
  for (const sent of plan.messages)
    for (const atMs of [sent.atMs, sent.againMs])
      if (atMs !== undefined) time.at(startMs + atMs, () => void publish(world, sent));
  for (const act of plan.acts) time.at(startMs + act.atMs, () => void change(world, act));
}

/** Sends a request to any process of the service, and retries until it succeeds. */
const untilAnyHas = <T>(
  world: World,
  name: string,
  work: (program: Program) => Promise<T>,
): Promise<T> => untilDone(world, name, () => world.programs, work);

async function publish(world: World, sent: Sent): Promise<void> {
  const { seen, services, tell } = world;
  const { key, way, stream, dueMs } = sent;
  const text = `order ${key}`;
  const due = dueMs === undefined ? {} : { deliverAt: new Date(startMs + dueMs) };
  await untilAnyHas(
    world,
    `publisher of ${key}`,
    async ({ machine, toolkit, publish: publishDirectly }) => {
      const { system } = machine;
      const { firestore } = toolkit;
      // A tracer gives each publish attempt different attributes.
      const traced = dueMs === undefined && { attributes: { span: system.randomId() } };
      const outgoing: Outgoing = {
        key,
        text,
        ...due,
        ...traced,
        ...(stream !== undefined && { stream }),
      };
      tell(() => `${machine.name}: publishes ${key}`);
      if (way === 'direct') return publishDirectly(outgoing);
      if (way === 'function') {
        const publisher = machine.reach(services.publisher, 'SERVICE_UNAVAILABLE');
        return createPublisher({ publisher, topic: topics.delayed, system })({
          key,
          data: text,
          deliverAtMs: startMs + (dueMs ?? 0),
        });
      }
      const order = firestore.doc(`orders/${key}`);
      const regret = new Error('the order is rolled back');
      return firestore
        .runTransaction(async (transaction) => {
          if ((await transaction.get(order)).exists) return;
          await toolkit.publish('orders', outgoing, { transaction });
          transaction.set(order, { text });
          if (way === 'regretted') throw regret;
        })
        .catch((error: unknown) => {
          if (error !== regret) throw error;
        });
    },
  );
  seen.accepted.set(key, sent);
  tell(
    () =>
      `the publisher of ${key} is told that it is ${way === 'regretted' ? 'rolled back' : 'published'}`,
  );
}

async function change(world: World, act: Act): Promise<void> {
  const { seen, time, tell } = world;
  const { key, kind, toMs } = act;
  while (!seen.accepted.has(key)) await time.pause(minute);
  const id = `orders/${key}`;
  const outcome = await untilAnyHas(world, `operator of ${key}`, async ({ toolkit: { delays } }) =>
    kind === 'cancel' ? delays.cancel(id) : delays.reschedule(id, startMs + toMs),
  );
  seen.told.push({ ...act, answer: outcome });
  tell(() => `the operator who wants to ${kind} ${key} is told: ${outcome}`);
}
