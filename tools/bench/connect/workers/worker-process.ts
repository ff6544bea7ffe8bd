import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from './child.ts';
import { type Instance, nowMs, openInstance, type Servers } from './instance.ts';
import type { Handled, Sent } from './verify.ts';

// A worker that stays warm between rounds. It is connected only during the rounds that use it.

type Subscription = {
  readonly servers: Servers;
  readonly name: string;
  readonly options: { readonly transaction: boolean; readonly concurrency?: number };
};

let instance: Instance | undefined;
const handled: Handled[] = [];

const api = {
  async subscribe({ servers, name, options }: Subscription) {
    instance = await openInstance(servers);
    await instance.ptk.subscribe(
      name,
      async (message) => {
        const startMs = nowMs();
        const sent = message.json() as Sent;
        if (sent.handlerMs > 0) await sleep(sent.handlerMs);
        handled.push({ ...sent, startMs, endMs: nowMs() });
      },
      { topic: name, ...options },
    );
  },
  takeHandled: () => handled.splice(0),
  calls: () => instance?.calls() ?? 0,
  close: () => instance?.close(),
};

export type WorkerApi = typeof api;
serve(api);
