import { attribute } from '../../../src/shared/core/message.ts';
import type { Book } from './book.ts';
import { type Cell, cellOf, taskFor } from './cells.ts';
import { meet } from './encounters.ts';
import { type Excuse, eventsOf, judgeOperated } from './operated-judge.ts';
import {
  leaseMs,
  type Operated,
  operatedConsumer,
  operatedLast,
  operatedPart,
  tickMs,
} from './plan.ts';
import type { Recorded, Stage } from './stage.ts';
import type { Worker } from './worker-process.ts';

/**
 * How many streams there are, how many commands each of two operators gives for each, for how many
 * ticks messages come, and how often a process is killed or frozen.
 */
export type Operation = {
  readonly streams: number;
  readonly commands: number;
  readonly ticks: number;
  readonly troubles: number;
};

/** `judge` is for when everything is acked. */
export type OperatorsPart = {
  readonly cells: readonly Cell[];
  judge(letters: readonly Recorded[]): void;
};

const topic = 'operated';
/** A message may overtake others by this many ticks. */
const jitterTicks = 2;

/**
 * Two operators give commands for the same streams at any moment, while three processes handle
 * their messages: one is killed or frozen now and then, and writes of another land late. Before
 * that two operators meet in the middle of a command, in streams of which the heirs take care.
 */
export async function operatorsPart(
  stage: Stage,
  book: Book,
  heirTopic: string,
  { streams, commands, ticks, troubles }: Operation,
  random: () => number,
): Promise<OperatorsPart> {
  const given = {
    role: 'one of three',
    situation: 'two operators at once',
    stop: 'anywhere',
    consumer: operatedConsumer,
    last: operatedLast,
  };
  const operated = Array.from({ length: streams }, (_, round) => cellOf({ ...given, round }));
  const met = await meet(stage, heirTopic);
  const cells = [...operated, ...met.cells];
  await stage.open(topic);

  const seedOf = () => 1 + Math.floor(random() * 2 ** 31);
  let started = 0;
  const start = (lateSeed = 0): Promise<Worker> =>
    stage.start(`operated-${++started}`, {
      subscriptions: [topic],
      sweeps: [operatedConsumer],
      lateSeed,
    });
  const operator = (wakes: 'bring' | 'sweep') => {
    const plan = {
      seed: seedOf(),
      tasks: operated.map((cell) => taskFor(cell)),
      topic,
      commands,
      ticks,
      wakes,
    };
    return stage.start(`operator who has it ${wakes === 'bring' ? 'brought' : 'swept'}`, {
      operator: plan,
    });
  };
  const [late, first, second, ...operators] = await Promise.all([
    start(seedOf()),
    start(),
    start(),
    operator('bring'),
    operator('sweep'),
  ]);
  const excuses: Excuse[] = [{ worker: late.name, from: 0, to: Number.POSITIVE_INFINITY }];

  const coming = operated.flatMap((cell) =>
    Array.from({ length: operatedLast }, (_, index) => ({
      cell,
      seq: index + 1,
      at: (index / operatedLast) * ticks + random() * jitterTicks,
    })),
  );
  const batches = [
    ...Map.groupBy(
      coming.sort((a, b) => a.at - b.at),
      ({ at }) => Math.floor(at),
    ).values(),
  ];
  /**
   * The next messages wait in the resting workers, so that at the tick their runs start together
   * with the commands.
   */
  const step = async () => {
    await stage.rest();
    await Promise.all(
      (batches.shift() ?? []).map(({ cell, seq }) =>
        stage.publish(topic, taskFor(cell), operatedPart(seq)),
      ),
    );
    await stage.tick();
  };
  const workers = [first, second];
  for (let count = 0; count < troubles; count++) {
    for (let left = Math.floor((random() * ticks) / troubles / 2); left > 0; left--) await step();
    const [chosen, frozenMs] = [random() < 0.5 ? 0 : 1, leaseMs * (1 + random())];
    const begun = stage.sink.nextBegin(({ worker }) => workers.some(({ name }) => name === worker));
    await step();
    // The victim is the first of the two to begin a handler, if one does. It is not held: it is hit
    // wherever it is by then.
    const busy = (await Promise.race([begun, stage.rest()]))?.worker;
    const victim = workers.find(({ name }) => name === busy) ?? workers[chosen] ?? first;
    const from = stage.sink.now();
    if (count % 2 === 0) {
      await stage.kill(victim, []);
      workers[workers.indexOf(victim)] = await start();
    } else {
      stage.freeze(victim);
      for (let passedMs = 0; passedMs < frozenMs; passedMs += tickMs) await step();
      await stage.thaw(victim);
      // What it was about to begin begins now.
      await stage.rest();
    }
    excuses.push({ worker: victim.name, from, to: stage.sink.now() });
  }
  while (batches.length > 0) await step();
  if (
    !(await stage.tickUntil(() =>
      operators.every(({ lines }) => lines.some(({ said }) => said === 'operated all')),
    ))
  )
    throw new Error('the operators have not given all their commands');

  // From here on the operators resume what they are told to stand still.
  const left = new Set(cells.filter(({ without }) => without === 'nothing'));
  await stage.tickUntil(async () => {
    for (const cell of left)
      if ((await stage.lastOf(cell)).last === cell.last && (await stage.parkedOf(cell)) === 0)
        left.delete(cell);
    return left.size === 0;
  });
  for (const cell of left) {
    const [{ last }, parked] = await Promise.all([stage.lastOf(cell), stage.parkedOf(cell)]);
    book.lost(
      cell,
      `its stream stands still at ${last}, with ${parked} parked, and no operator was told`,
    );
  }
  await stage.dismiss([late, ...workers, ...operators]);

  return {
    cells,
    judge(all) {
      const answers = [met, ...operators].flatMap(({ lines }) =>
        lines.flatMap((line): Operated[] => (line.said === 'operated' ? [line] : [])),
      );
      for (const cell of cells) {
        const ofCell = all.filter(({ attributes }) => attributes[attribute.stream] === cell.cell);
        const letters = ofCell.map(({ attributes }) => ({
          seq: Number(attributes[attribute.sequence]),
          reason: attributes[attribute.deadReason] ?? '',
        }));
        const commands = answers.filter((each) => each.cell === cell.cell);
        const seen = {
          last: cell.last,
          begins: stage.sink.begins(cell.cell),
          commands,
          letters,
          excuses,
        };
        const findings = judgeOperated(seen);
        book.seen(cell);
        for (const { kind, text } of findings) book[kind](cell, text);
        if (findings.length > 0 && cell.without === 'nothing')
          console.log(`${cell.cell}: ${eventsOf(seen)}`);
      }
      const kinds = Map.groupBy(
        answers,
        ({ verb, kind, force }) => `${verb}${force ? ' by force' : ''} ${kind}`,
      );
      console.log(
        `commands: ${[...kinds].map(([kind, some]) => `${kind} ${some.length}`).join(', ')}`,
      );
    },
  };
}
