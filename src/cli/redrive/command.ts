import type { Firestore } from '@google-cloud/firestore';
import { PubSub } from '@google-cloud/pubsub';
import { connectFirestore, pubsubEmulatorIn } from '../../runtime/clients.ts';
import { openDedupStore } from '../../runtime/dedup-store.ts';
import { lineLog } from '../../runtime/log.ts';
import { redriveStores } from '../../runtime/redrive.ts';
import { readSettings, type Settings } from '../../runtime/settings.ts';
import type { Environment } from '../../shared/core/options.ts';
import { system } from '../../shared/core/time.ts';
import { keepalive } from '../../shared/google/grpc.ts';
import { letterBox } from '../../shared/google/letter-box.ts';
import { pubsubPublisher } from '../../shared/google/pubsub.ts';
import type { Case } from '../../shared/redrive/case.ts';
import { type Asked, eachLetter } from '../../shared/redrive/pulled.ts';
import { type Redriven, redrive } from '../../shared/redrive/redriving.ts';
import { isChosen, type RedriveCommand, redriveCommandOf } from './input.ts';
import { header, jsonOf, listHeader, listRowOf, rowOf } from './table.ts';

type Print = (line: string) => void;

/** Shows dead letters, or decides them; prints a line for each, and the counts as one line of JSON. */
export async function runRedrive(args: string[], environment: Environment = process.env, print: Print = console.log): Promise<void> {
  const command = redriveCommandOf(args);
  const settings = readSettings('redrive', { ...environment, ...command.settings });
  const pubsub = new PubSub({ projectId: settings.GOOGLE_CLOUD_PROJECT, ...keepalive, ...pubsubEmulatorIn(environment) });
  const { messageIds, limit, choice } = command;
  const asked: Asked = {
    letters: letterBox(pubsub, command.subscription),
    isChosen: (found) => isChosen(choice, found, system.clock.nowMs()),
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

async function list({ json }: RedriveCommand, asked: Asked, print: Print): Promise<Redriven> {
  const show = telling(print, json ? undefined : listHeader);
  const left = await eachLetter(asked, async ({ found }) => {
    const nowMs = system.clock.nowMs();
    show(json ? jsonOf(found, nowMs) : listRowOf(found, nowMs));
    return false;
  });
  return { accepted: 0, kept: 0, left };
}

type Decided = RedriveCommand & { readonly as: NonNullable<RedriveCommand['as']> };
type Connection = { readonly settings: Settings; readonly environment: Environment; readonly pubsub: PubSub };

async function decide({ as, topic, dryRun, json }: Decided, asked: Asked, { settings, environment, pubsub }: Connection, print: Print) {
  const publisher = pubsubPublisher(pubsub);
  const log = lineLog((line) => process.stderr.write(line), 'warn');
  let opening: Promise<Firestore> | undefined;
  const open = () => {
    opening = connectFirestore(settings, { environment });
    return opening;
  };
  const { store, close } = await openDedupStore(settings, log, undefined, environment);
  const show = telling(print, json ? undefined : header);
  const tell = (found: Case, fate: string) => show(json ? jsonOf(found, system.clock.nowMs(), fate) : rowOf(found, fate));
  try {
    return await redrive({
      ...asked,
      store,
      publisher,
      system,
      as,
      topic,
      dryRun,
      tell,
      ...redriveStores({ settings, open, publisher, system, log }),
    });
  } finally {
    const db = await opening?.catch(() => undefined);
    await Promise.all([close(), db?.terminate()]);
  }
}

/** The title comes with the first line. */
function telling(print: Print, title: string | undefined): Print {
  let isFirst = title !== undefined;
  return (line) => {
    if (isFirst) print(title ?? '');
    isFirst = false;
    print(line);
  };
}
