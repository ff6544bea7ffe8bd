import { expect, test } from 'vitest';
import type { SubscribeOptions } from '../../../src/connect/api.ts';
import { onlyPlace, runCommand } from '../../support/processes/command.ts';
import { searchSize } from '../../support/runner/seed.ts';
import { minute, openStage, type Stage } from '../../support/setups/incident-setup.ts';

/** More streams than the database returns in one page of results. */
const manyStreams = searchSize({ usual: 110, search: 5_000 });
/**
 * More streams than a bulk command, or the periodic search for stalled streams, processes at once.
 */
const someStreams = searchSize({ usual: 40, search: 5_000 });
const sequence = [1, 2, 3];
/** With 5,000 streams, a test on Firestore has taken 28 minutes on a busy machine. */
const limitMs = searchSize({ usual: 10, search: 60 }) * minute;

type Recovery = {
  readonly by: string;
  readonly streams: number;
  readonly options?: SubscribeOptions;
  readonly recover: (stage: Stage) => Promise<void>;
};

const recoveries: readonly Recovery[] = [
  {
    by: 'the command that doctor prints, in another process',
    streams: manyStreams,
    async recover({ json, environment }) {
      const { findings } = (await json('doctor')).doctor;
      expect(findings).toMatchObject([{ blockedStreams: { count: manyStreams } }]);
      const [, , ...args] = findings[0].command.split(' ');
      const [code, printed, errors] = await runCommand(args, environment);
      expect([code, printed.split('\n').at(-2), errors], printed).toEqual([
        0,
        `Resumed ${manyStreams} streams.`,
        expect.stringMatching(onlyPlace),
      ]);
    },
  },
  {
    by: 'two clicks in the console',
    streams: someStreams,
    async recover({ page }) {
      const streamsText = `${someStreams.toLocaleString('en-US')} streams`;
      const list = await page('streams');
      const asked = await list.submit(list.formOf('Resume all'));
      expect(asked.texts('h1')).toEqual([`Resume ${streamsText}?`]);
      const confirmation = asked.formOf('Confirm: Resume');
      await asked.submit(confirmation);
      await expect
        .poll(async () => (await page(`streams?run=${confirmation.form}`)).outcome, {
          timeout: limitMs,
          interval: 1_000,
        })
        .toBe(`Finished: resumed ${streamsText}.`);
    },
  },
  {
    by: "itself with onPoison: 'retry'",
    streams: someStreams,
    options: { fifo: { onPoison: 'retry' } },
    recover: (stage) => stage.advance(12 * minute),
  },
];

test.each(searchSize({ usual: recoveries.slice(0, 1), search: recoveries }))(
  'an outage of an hour blocks every stream, and all recover once and in order by $by',
  async ({ streams, options, recover }) => {
    const stage = await openStage(60 * minute);
    const retry = { attempts: 2, minMs: 10 * minute, maxMs: 10 * minute };
    const ptk = await stage.service({ retry, ...options });
    const names = Array.from({ length: streams }, (_, n) => `order-${n}`);
    stage.provider.isDown = true;
    for (const seq of sequence)
      for (let from = 0; from < streams; from += 500)
        await ptk.publish(
          'orders',
          names.slice(from, from + 500).map((stream) => ({ stream, text: `${stream} ${seq}` })),
        );
    await ptk.settled({ timeoutMs: limitMs });
    for (const minutes of [15, 45]) {
      await stage.advance(minutes * minute);
      await ptk.settled({ timeoutMs: limitMs });
    }
    const blocked = async () => (await stage.json('streams', 'resume', '--all', '--dry-run')).fifo;
    expect([(await blocked()).selected, stage.effects]).toEqual([streams, []]);

    stage.provider.isDown = false;
    await stage.catchUp();
    await recover(stage);
    // The test does not advance the clock here, so the streams must recover without the periodic
    // search for stalled streams.
    await expect
      .poll(() => stage.effects.length, { timeout: limitMs, interval: 250 })
      .toBeGreaterThanOrEqual(streams * sequence.length);
    await stage.advance(15 * minute);
    await ptk.settled({ timeoutMs: limitMs });
    const byStream = Map.groupBy(stage.effects, (effect) => effect.split(' ')[0]);
    const wrong = names.filter(
      (name) => byStream.get(name)?.join() !== sequence.map((seq) => `${name} ${seq}`).join(),
    );
    expect([wrong, (await blocked()).selected]).toEqual([[], 0]);
  },
  limitMs,
);
