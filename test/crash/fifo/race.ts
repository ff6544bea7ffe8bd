import { attribute } from '../../../src/shared/core/message.ts';
import { type Cell, cellOf } from './cells.ts';
import { keyOf, type SenderCell } from './plan.ts';
import type { SentCell } from './senders.ts';
import { draftOf, relayCell, sequencerOf } from './sending.ts';
import type { Recorded, Stage } from './stage.ts';

/** Nothing but its record is behind it, and no answer of it is lost. */
export const raceTopic = 'raced';
/** More than one request of a relay. */
const entries = 150;

function race(round: number, without: Cell['without'] = 'nothing'): SentCell {
  const given = {
    role: 'none',
    situation: `two relays at once, ${entries} entries`,
    stop: 'nowhere',
    consumer: 'sent',
    without,
  };
  const cell = cellOf({ ...given, round, last: entries });
  return {
    cell,
    sender: { cell: cell.cell, stop: 'nowhere', consumer: 'sent', without, topic: raceTopic },
  };
}

const forced = [race(0), race(0, 'the lease of the relay')];
/**
 * Streams that several relays get at once, from their outbox; nobody is killed. Those that
 * `forceRaces` does not take are left to the heirs.
 */
export const races: readonly SentCell[] = [...forced, race(1), race(2)];

/**
 * A second relay makes a whole pass after the first one has published its first request, and before
 * it has marked the entries.
 */
export async function forceRaces({ sending }: Stage): Promise<void> {
  for (const { sender } of forced) {
    let rival: Promise<void> | undefined;
    const publish: typeof sending.publisher.publish = async (...args) => {
      const messageIds = await sending.publisher.publish(...args);
      rival ??= relayCell(sending, sender);
      await rival;
      return messageIds;
    };
    await relayCell({ ...sending, publisher: { publish } }, sender);
    if (!rival) throw new Error(`${sender.cell}: the first relay published nothing`);
  }
}

export async function numberRaces(stage: Stage): Promise<void> {
  const publisher = { publish: () => Promise.reject(new Error('left to the relay')) };
  await Promise.all(races.map(({ sender }) => numbered(stage, publisher, sender)));
}

/** That all of the protected ones are published, copies apart. */
export function isRun(raced: readonly Recorded[]): boolean {
  const keys = new Set(raced.map(({ attributes }) => attributes[attribute.key]));
  return races.every(
    ({ cell }) => cell.without !== 'nothing' || keys.has(keyOf(cell.cell, entries)),
  );
}

async function numbered(
  stage: Stage,
  publisher: Stage['sending']['publisher'],
  sender: SenderCell,
): Promise<void> {
  const sequencer = sequencerOf({ ...stage.sending, publisher }, sender);
  const keys = Array.from({ length: entries }, (_, index) => keyOf(sender.cell, index + 1));
  await Promise.all(keys.map((key) => sequencer.publish(draftOf(sender, key))));
  await sequencer.flush();
}
