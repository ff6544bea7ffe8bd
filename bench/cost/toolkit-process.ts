import { heldMb } from './held.ts';
import { connected, type Draft } from './programs.ts';

/**
 * `connect` in a process of its own, so that its memory is apart from the emulator's. Arguments:
 * way and servers, as JSON.
 */
const [way = '', servers = ''] = process.argv.slice(2);

let stall: PromiseWithResolvers<void> | undefined;
const work = async (key: string) => {
  await stall?.promise;
  process.send?.({ handled: key });
};
// Every message of a backlog is parked, as those of a long one are: else the small load would wait
// in the process, and the large one not.
const program = await connected(JSON.parse(way), JSON.parse(servers), work, { holdMs: 0 });

const commands = {
  publish: async (drafts: readonly Draft[]) => void (await program.publish(...drafts)),
  stall() {
    stall = Promise.withResolvers();
  },
  goOn: () => stall?.resolve(),
  heldMb,
  flush: program.flush,
  close: program.close,
};
export type Command = keyof typeof commands;

process.on('message', ({ command, drafts }: { command: Command; drafts: readonly Draft[] }) => {
  void Promise.resolve(commands[command](drafts)).then((answer) => process.send?.({ answer }));
});
process.once('disconnect', () => process.exit());
process.send?.({});
