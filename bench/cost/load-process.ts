import { fork } from 'node:child_process';
import { headings, measures, total, type Way } from '../../src/cli/plan/ways.ts';
import { cloudTasksClient } from '../../src/entry/tasks.ts';
import { projectId } from '../fifo/clients.ts';
import type { Load, Measured } from './growth.ts';
import { heldMb } from './held.ts';
import type { Draft, Servers } from './programs.ts';
import { openRig } from './rig.ts';
import type { Command } from './toolkit-process.ts';

const warmUpMessages = 30;
const publishedAtOnce = 100;
/**
 * A stream's burst shares a write of its counter, so it is as long however many streams there are.
 */
const burstMessages = 25;

/** One load of a growth, with the emulator in this process. Arguments: way and load, as JSON. */
const [way = '', load = ''] = process.argv.slice(2);
process.stdout.write(JSON.stringify(await measure(JSON.parse(way), JSON.parse(load))), () =>
  process.exit(),
);

/** A backlog piles up behind stalled handlers, or in a paused queue, and is worked off. */
async function measure(way: Way, load: Load): Promise<Measured> {
  const rig = await openRig(way, startToolkitProcess);
  const { ask, publish, flush } = rig.program;
  const { tasks } = rig.meters.emulator;
  await rig.count(() =>
    publish(...Array.from({ length: warmUpMessages }, () => rig.draft('warm-up'))).then(flush),
  );
  const client = cloudTasksClient(projectId, tasks.address);
  const messages = load.backlog * load.streams;
  const before = { toolkit: await ask('heldMb'), emulator: await heldMb() };
  const memory: Record<string, number> = {};
  const noteMemory = async (when: string) => {
    memory[`toolkit MiB, ${when}`] = (await ask('heldMb')) - before.toolkit;
    memory[`emulator MiB, ${when}`] = (await heldMb()) - before.emulator;
  };
  const draftOf = (index: number) =>
    rig.draft(`stream-${Math.floor(index / burstMessages) % load.streams}`, { bytes: load.size });
  const counts = await rig.count(async () => {
    await Promise.all([
      ask('stall'),
      ...tasks.queues().map(({ name }) => client.pauseQueue({ name })),
    ]);
    for (let sent = 0; sent < messages; sent += publishedAtOnce)
      await publish(
        ...Array.from({ length: publishedAtOnce }, (_, index) => draftOf(sent + index)),
      );
    await rig.rest(() => true, 30);
    await noteMemory('piled up');
    await flush();
    await Promise.all([
      ask('goOn'),
      ...tasks.queues().map(({ name }) => client.resumeQueue({ name })),
    ]);
  });
  await client.close();
  await noteMemory('worked off');
  await rig.close();
  const cost = measures
    .filter((name) => name !== 'redisBytes')
    .map((name) => [headings[name], total(counts, name)]);
  return {
    Cost: Object.fromEntries(cost),
    Memory: { ...memory, [headings.redisBytes]: total(counts, 'redisBytes') },
  };
}

/** `ask` takes one command at a time. */
async function startToolkitProcess(way: Way, servers: Servers) {
  const child = fork(
    new URL('toolkit-process.ts', import.meta.url),
    [JSON.stringify(way), JSON.stringify(servers)],
    {
      serialization: 'advanced',
    },
  );
  const keys: string[] = [];
  let asked = Promise.withResolvers<number>();
  child.on('message', ({ handled, answer = 0 }: { handled?: string; answer?: number }) =>
    handled ? keys.push(handled) : asked.resolve(answer),
  );
  child.once('exit', (code) => asked.reject(new Error(`the toolkit's process ended with ${code}`)));
  await asked.promise;
  const ask = (command: Command, drafts: readonly Draft[] = []) => {
    asked = Promise.withResolvers();
    child.send({ command, drafts });
    return asked.promise;
  };
  return {
    ask,
    publish: (...drafts: readonly Draft[]) => ask('publish', drafts),
    flush: () => ask('flush'),
    handled: () => keys,
    close: () => ask('close').then(() => child.disconnect()),
  };
}
