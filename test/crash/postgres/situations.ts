import { deadLetter, retry, type SubscribeOptions } from '../../../src/entry/index.ts';
import type { Application } from './application.ts';
import type { Body } from './plan.ts';

export type Situation = {
  readonly name: string;
  subscribe(app: Application, options: SubscribeOptions): Promise<unknown>;
  /**
   * What the application publishes. Under load it runs lap after lap; `lap` makes its keys and
   * numbers new.
   */
  script(app: Application, lap: number): Promise<void>;
  /** It runs once, without a fault. */
  readonly isUndisturbed?: true;
  /** Whether the store uses LISTEN; it does by default. */
  readonly listen?: false;
};

type Subscribe = Situation['subscribe'];
type Script = Situation['script'];
/** Decides a run before its effect. Any result but `undefined` is the handler's. */
type Gate = (app: Application, body: Body) => unknown;

const single =
  (transaction: boolean, more: SubscribeOptions = {}, gate?: Gate): Subscribe =>
  (app, options) =>
    app.ptk.subscribe(
      app.cell.id,
      async (message, context) =>
        gate?.(app, message.json()) ?? app.effect([message.json()], context),
      {
        ...options,
        ...more,
        fifo: { ...options.fifo, ...more.fifo },
        transaction,
      },
    );

const batched =
  (transaction: boolean): Subscribe =>
  (app, options) =>
    app.ptk.subscribe(
      app.cell.id,
      (messages, context) =>
        app.effect(
          messages.map((message) => message.json()),
          context,
        ),
      // The two forms differ in nothing that this handler uses.
      { ...options, transaction: transaction as false, batch: { size: 3, waitMs: 500 } },
    );

/** Each incoming message causes one more in a stream, which the same subscription receives. */
const sending: Subscribe = (app, options) =>
  app.ptk.subscribe(
    app.cell.id,
    async (message, context) => {
      const body: Body = message.json();
      await app.effect([body], context);
      if (body.stream !== 'sent')
        await context.send({
          topic: app.cell.id,
          stream: `${app.cell.id}/sent`,
          json: sentFor(body),
        });
    },
    { ...options, transaction: true },
  );

const plain = (name: string, lap: number): Body => ({ key: `${name} ${lap}` });
const numbered = (stream: string, count: number, lap: number): Body[] =>
  Array.from({ length: count }, (_, index) => lap * count + index + 1).map((n) => ({
    key: `${stream} ${n}`,
    stream,
    n,
  }));
const sentFor = (body: Body): Body => ({ ...body, key: `sent for ${body.key}`, stream: 'sent' });

const published =
  (bodiesOf: (lap: number) => Body[]): Script =>
  async (app, lap) => {
    app.promise(...bodiesOf(lap));
    await app.publish(`publish ${lap}`, bodiesOf(lap));
  };
const one = published((lap) => [plain('plain', lap)]);
const twoInOrder = published((lap) => numbered('a', 2, lap));
const mixed = published((lap) => [plain('plain', lap), ...numbered('a', 2, lap)]);

/** The transaction that is rolled back must leave neither a message nor a gap. */
const outbox: Script = async (app, lap) => {
  const bodies = [...numbered('a', 2, lap), plain('plain', lap)];
  app.promise(...bodies);
  await app.commit(`rollback ${lap}`, [{ key: `rolled back ${lap}`, stream: 'a' }], 'ROLLBACK');
  await app.commit(`commit ${lap}`, bodies);
};

/**
 * The first transaction commits after the relay has published the second, and after `seconds` more.
 */
const lateCommit =
  (seconds: number): Script =>
  async (app, lap) => {
    const [late, early] = [
      [...numbered('late', 1, lap), plain('late plain', lap)],
      numbered('early', 1, lap),
    ];
    app.promise(...late, ...early);
    await app.once(`late commit ${lap}`, () =>
      app.inTransaction(`late commit ${lap}`, async (client) => {
        await app.publishWithin(client, late);
        await app.commit(`early commit ${lap}`, early);
        await app.handled(early.map(({ key }) => key));
        if (seconds > 0) await client.query('SELECT pg_sleep($1)', [seconds]);
      }),
    );
  };

const forwarded: Script = async (app, lap) => {
  const bodies = numbered('a', 1, lap);
  app.promise(...bodies, ...bodies.map(sentFor));
  await app.deliver(`deliver ${lap}`, bodies);
};

/**
 * The later numbers are acked before the first is published, so the database has their only copy.
 */
const firstComesLast: Script = async (app, lap) => {
  const bodies = numbered('a', 3, lap);
  app.promise(...bodies);
  await app.deliver(`later ones ${lap}`, bodies.slice(1));
  if (!app.journal.isDone(`first one ${lap}`)) await app.acked();
  await app.deliver(`first one ${lap}`, bodies.slice(0, 1));
};

const waitMs = 700;

/** The first message of each lap fails once, then asks for a wait, and then succeeds. */
const flaky: Gate = ({ journal }, { key, n = 1 }) => {
  const isFirstTime = (name: string) =>
    !journal.isDone(name) && (journal.write({ is: 'done', name }) ?? true);
  if (n % 2 === 0) return undefined;
  if (isFirstTime(`${key} failed`)) throw new Error('the handler fails on purpose');
  return isFirstTime(`${key} waited`) ? retry({ delayMs: waitMs }) : undefined;
};
const retrying = { retry: { attempts: 100, minMs: 200, maxMs: 400 } };

const refusing: Gate = ({ journal }, { key }) =>
  journal.isDone(`${key} repaired`) ? undefined : deadLetter('refused', 'on purpose');

const retriedLetter: Script = async (app, lap) => {
  const body = plain('letter', lap);
  app.promise(body);
  await app.deliver(`deliver ${lap}`, [body]);
  await app.once(`${body.key} repaired`, async () => {
    await app.acked();
    await app.until(
      'the dead letter is stored',
      async () => (await app.ptk.deadLetters.count()) > 0,
    );
  });
  await app.once(`retry ${lap}`, () => app.ptk.deadLetters.retry({}));
  await app.handled([body.key]);
};

const hourMs = 3_600_000;

/** One message is due soon. The other must wait, through every fault, until it is moved forward. */
const delayed =
  (isInTransaction: boolean): Script =>
  async (app, lap) => {
    const { ptk, cell, journal } = app;
    const [near, far] = [plain('near', lap), plain('far', lap)];
    const idOf = ({ key }: Body) => `${cell.id}/${key}`;
    const dueIn = ({ key }: Body, delayMs: number) => {
      const atMs = Date.now() + delayMs;
      journal.write({ is: 'due', key, atMs });
      return new Date(atMs);
    };
    const later = (body: Body, delayMs: number) => {
      const deliverAt = dueIn(body, delayMs);
      return {
        ...app.message(body),
        ...(cell.without !== 'the delay' && { id: idOf(body), deliverAt }),
      };
    };
    app.promise(near, far);
    const publish = (transaction?: Parameters<Application['publishWithin']>[0]) =>
      ptk.publish(cell.id, [later(near, waitMs), later(far, hourMs)], { transaction });
    await app.once(`delay ${lap}`, () =>
      isInTransaction ? app.inTransaction(`delay ${lap}`, publish) : publish(),
    );
    await app.handled(cell.without === 'the delay' ? [near.key, far.key] : [near.key]);
    await app.once(`move ${lap}`, () => ptk.delays.reschedule(idOf(far), dueIn(far, waitMs)));
  };

const parking = { fifo: { holdMs: 0, holdMessages: 0, startAt: 1 } };

export const situations: readonly Situation[] = [
  { name: 'delay', subscribe: single(true), script: delayed(false) },
  { name: 'delay in a transaction', subscribe: single(true), script: delayed(true) },
  { name: 'lease', subscribe: single(false), script: one },
  { name: 'inbox', subscribe: single(true), script: one },
  { name: 'outbox', subscribe: single(true), script: outbox },
  { name: 'late commit', subscribe: single(true), script: lateCommit(0) },
  { name: 'very late commit', subscribe: single(true), script: lateCommit(7), isUndisturbed: true },
  {
    name: 'very late commit, polled',
    subscribe: single(true),
    script: lateCommit(7),
    isUndisturbed: true,
    listen: false,
  },
  { name: 'stream', subscribe: single(false), script: twoInOrder },
  { name: 'stream in a transaction', subscribe: single(true), script: twoInOrder },
  { name: 'send', subscribe: sending, script: forwarded },
  { name: 'batch', subscribe: batched(false), script: mixed },
  { name: 'batch in a transaction', subscribe: batched(true), script: mixed },
  { name: 'parking', subscribe: single(false, parking), script: firstComesLast },
  { name: 'parking in a transaction', subscribe: single(true, parking), script: firstComesLast },
  { name: 'retry', subscribe: single(false, retrying, flaky), script: one },
  { name: 'retry in a stream', subscribe: single(true, retrying, flaky), script: twoInOrder },
  { name: 'dead letter', subscribe: single(true, {}, refusing), script: retriedLetter },
];

/** @throws Error for an unknown name */
export function situationOf(name: string): Situation {
  const found = situations.find((situation) => situation.name === name);
  if (!found)
    throw new Error(
      `there is no situation "${name}"; there are: ${situations.map((each) => each.name).join(', ')}`,
    );
  return found;
}
