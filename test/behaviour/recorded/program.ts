import { type OutgoingMessage, ToolkitError } from '../../../src/entry/index.ts';
import { silentLog } from '../../../src/testing/doubles.ts';
import type { Connect, TestDatabase } from './databases.ts';
import type { Timeline } from './timeline.ts';
import { connectTo } from './worker.ts';

export type Action = (toolkit: Awaited<ReturnType<typeof connectTo>>) => Promise<unknown>;

const longestActionSeconds = 60;

/**
 * Simulates another program, a publisher or an operator's tool, that shares the workers' database.
 * Its store calls are not recorded. The schema of its topic accepts only the body `x`.
 */
export function createProgram(
  database: TestDatabase,
  connect: Connect,
  time: Timeline,
  metadata: object,
) {
  const topic: (OutgoingMessage & { readonly publishTime: Date })[] = [];
  let ids = 0;

  async function publish(_topic: string, messages: readonly OutgoingMessage[]) {
    if (messages.some(({ data }) => Buffer.from(data).toString() !== 'x'))
      throw new ToolkitError('REFUSED', 'the message violates the schema');
    const publishTime = new Date(time.nowMs());
    return messages.map((message) => String(topic.push({ ...message, publishTime })));
  }

  const succeed = async () => ({});
  const broker = {
    publisher: { publish },
    getTopic: succeed,
    seek: succeed,
    subscription: (name: string) => ({
      name,
      getMetadata: async () => [{ ...metadata, retainAckedMessages: true }],
    }),
  };

  return {
    /**
     * Runs the action, and advances the clock in whole seconds until the action has ended.
     * @returns the messages that the action has published
     */
    async run(action: Action): Promise<readonly OutgoingMessage[]> {
      const before = topic.length;
      const { clock, request, kill } = time.newProcess();
      const system = { clock, randomId: () => `program-${++ids}`, random: () => 0.5 };
      const { store } = connect(system, request);
      const tasks = {
        schedulerFor: () => ({ schedule: succeed }),
        getQueue: succeed,
        load: succeed,
      };
      const ports = { store: async () => store, broker, tasks, system, log: silentLog };
      const result = connectTo(database, ports as never).then(action);
      let hasEnded = false;
      void Promise.allSettled([result]).then(() => {
        hasEnded = true;
      });
      for (let seconds = 0; !hasEnded; seconds++) {
        if (seconds === longestActionSeconds) throw new Error('the action has not ended');
        await time.advance(1_000);
      }
      kill();
      await result;
      return topic.slice(before);
    },
    published(name: string) {
      const message = topic.find(({ attributes }) => attributes.name === name);
      if (!message) throw new Error(`${name} was not published`);
      const attributes = { ...message.attributes, googclient_schemaname: 'order' };
      const { data, publishTime } = message;
      return { messageId: name, data: Buffer.from(data), attributes, publishTime };
    },
  };
}
