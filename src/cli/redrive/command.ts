import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { connectFirestore, pubsubEmulatorIn } from '../../runtime/clients.ts';
import { openDedupStore } from '../../runtime/dedup-store.ts';
import { lineLog } from '../../runtime/log.ts';
import { redriveStores } from '../../runtime/redrive.ts';
import { readSettings, type Settings } from '../../runtime/settings.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { deadLetterSubscription } from '../../shared/google/dead-letter-subscription.ts';
import { keepalive } from '../../shared/google/grpc.ts';
import { pubsubPublisher } from '../../shared/google/pubsub.ts';
import type { DeadLetterInfo } from '../../shared/redrive/parse.ts';
import { type RedriveCounts, redrive } from '../../shared/redrive/redrive.ts';
import { forEachDeadLetter, type Selection } from '../../shared/redrive/scan.ts';
import type { Invocation } from '../command-line/invocation.ts';
import { isChosen, type RedriveCommand, redriveCommandOf } from './input.ts';
import { header, jsonOf, listHeader, listRowOf, rowOf } from './table.ts';

type Print = (line: string) => void;

/** Shows dead letters, or decides them; prints a line for each, and the counts as one line of JSON. */
export async function runRedrive(invocation: Invocation<'redrive'>, environment: Environment, print: Print): Promise<void> {
  const command = redriveCommandOf(invocation);
  const settings = readSettings('redrive', { ...environment, ...command.settings });
  const pubsub = new PubSub({ projectId: settings.GOOGLE_CLOUD_PROJECT, ...keepalive, ...pubsubEmulatorIn(environment) });
  const { messageIds, limit, choice } = command;
  const asked: Selection = {
    deadLetters: deadLetterSubscription(pubsub, command.subscription),
    isChosen: (info) => isChosen(choice, info, system.clock.nowMs()),
    messageIds,
    limit,
  };
  try {
    const counts = command.as
      ? await decide({ ...command, as: command.as }, asked, { settings, environment, pubsub }, print)
      : await list(command, asked, print);
    print(JSON.stringify({ redrive: counts }));
  } finally {
    await pubsub.close();
  }
}

async function list({ json }: RedriveCommand, asked: Selection, print: Print): Promise<RedriveCounts> {
  const show = withHeader(print, json ? undefined : listHeader);
  const left = await forEachDeadLetter(asked, async ({ info }) => {
    const nowMs = system.clock.nowMs();
    show(json ? jsonOf(info, nowMs) : listRowOf(info, nowMs));
    return false;
  });
  return { accepted: 0, kept: 0, left };
}

type Decided = RedriveCommand & { readonly as: NonNullable<RedriveCommand['as']> };
type Connection = { readonly settings: Settings; readonly environment: Environment; readonly pubsub: PubSub };

async function decide({ as, topic, dryRun, json }: Decided, asked: Selection, { settings, environment, pubsub }: Connection, print: Print) {
  const publisher = pubsubPublisher(pubsub);
  const log = lineLog((line) => process.stderr.write(line), 'warn');
  let opening: Promise<Firestore> | undefined;
  const open = () => {
    opening = connectFirestore(settings, { environment });
    return opening;
  };
  const { store, close } = await openDedupStore(settings, log, undefined, environment);
  const show = withHeader(print, json ? undefined : header);
  const report = (info: DeadLetterInfo, fate: string) => show(json ? jsonOf(info, system.clock.nowMs(), fate) : rowOf(info, fate));
  try {
    return await redrive({
      ...asked,
      store,
      publisher,
      system,
      as,
      topic,
      dryRun,
      report,
      ...redriveStores({ settings, open, publisher, system, log }),
    });
  } finally {
    const db = await opening?.catch(() => undefined);
    await Promise.all([close(), db?.terminate()]);
  }
}

/** Prints the header before the first row, and not at all without rows. */
function withHeader(print: Print, title: string | undefined): Print {
  let isFirst = title !== undefined;
  return (line) => {
    if (isFirst) print(title ?? '');
    isFirst = false;
    print(line);
  };
}
