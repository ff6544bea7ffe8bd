/** Activity, pauses, replays and stopped services, as the commands and the console show them. */

import { expect, test } from 'vitest';
import { runCli } from '../../../src/cli/program.ts';
import type { ConsoleOptions } from '../../../src/console/console.ts';
import { manualTime } from '../../../src/entry/emulator.ts';
import { fetchPage } from '../../support/clients/plain-page.ts';
import { connections } from '../../support/setups/connected.ts';
import { startConsole } from '../../support/setups/running-console.ts';

const { connectedAnew, environment, emulator } = connections({ time: manualTime() });
const [minute, day] = [60_000, 86_400_000];

async function command(line: string) {
  const lines: string[] = [];
  const code = await runCli(line.split(' '), environment(), (text) => lines.push(text));
  return { code, text: lines.join('\n') };
}

async function shop() {
  const ptk = await connectedAnew();
  const subscription = await ptk.subscribe(
    'crm',
    (message) => {
      if (message.text() === 'bad') throw new Error('down');
    },
    { topic: 'orders', retry: { attempts: 1 } },
  );
  const pass = async (ms: number) => {
    await ptk.settled();
    await emulator().time.advance(ms);
    await ptk.settled();
  };
  const open = (options: ConsoleOptions = {}) =>
    startConsole({ emulator: emulator(), project: ptk.projectId, ...options });
  return { ptk, subscription, pass, open };
}

test('the console charts the last hour, and status says when a message was last handled', async () => {
  const { ptk, pass, open } = await shop();
  await ptk.publish(
    'orders',
    ['a', 'b', 'bad'].map((text) => ({ key: text, text })),
  );
  await pass(6 * minute);
  const { url } = await open();
  await expect
    .poll(async () => (await fetchPage(url)).markup)
    .toContain('role="img" aria-label="Last hour: 2 handled, 1 failed"');
  expect((await command('status')).text).toMatch(/^crm .* 6 ?m(in)? ago +.* \(up\)$/m);
  await pass(70 * minute);
  expect((await fetchPage(url)).markup).toContain('Last hour: 0 handled, 0 failed');
});

test('a pause from the console is logged, shown everywhere, and an error before the backlog expires', async () => {
  const { ptk, pass, open } = await shop();
  await ptk.publish('orders', { stream: 's', key: 'first', text: 'first' });
  await pass(minute);
  const { url, lines } = await open();
  const running = await fetchPage(url);
  const paused = await running.submit(running.formOf('Pause'));
  expect(lines).toMatchObject([
    { action: 'subscription.pause', subscription: 'crm', outcome: 'done' },
  ]);
  expect(paused.texts('span', 'paused')).toContain('paused');
  expect(paused.markup.indexOf('role="status"')).toBeGreaterThan(paused.markup.indexOf('</h1>'));
  await pass(minute);
  await ptk.publish('orders', { stream: 's', key: 'second', text: 'second' });
  await pass(30 * minute);

  expect((await command('status')).text).toMatch(/^crm .*paused for/m);
  expect((await command('doctor')).text).toMatch(
    /^warning +pause of crm.*subscriptions resume crm/ms,
  );
  for (const line of ['message second', 'streams status s'])
    expect((await command(line)).text).toContain('because subscription crm is paused');
  expect((await command('message unknown')).text).toContain('crm is paused');
  await pass(4 * day);
  expect((await command('doctor')).text).toMatch(/^error +pause of crm/m);

  const resume = paused.formOf('Resume');
  expect((await paused.submit({ ...resume, since: '1' })).status).toBe(409);
  expect((await paused.submit(resume)).outcome).toContain('Resumed crm');
  expect((await paused.submit(resume)).outcome).toBe('crm is not paused.');
  expect((await command('doctor')).text).not.toContain('pause');
});

test('only those who may pause get the button, and others are refused', async () => {
  const { pass, open } = await shop();
  await pass(minute);
  for (const access of ['read', ['subscription.resume']] as const) {
    const { url, lines } = await open({ access: () => ({ access }) });
    const page = await fetchPage(url);
    expect(page.forms.map(({ label }) => label)).not.toContain('Pause');
    const sent = await page.submit({ action: 'subscription.pause', subscription: 'crm' });
    expect([sent.status, lines]).toMatchObject([403, [{ outcome: 'refused' }]]);
  }
  expect((await command('status')).text).not.toContain('paused');
});

test('a stopped service is an error for as long as its subscription exists', async () => {
  const { ptk, subscription, pass, open } = await shop();
  await ptk.pubsub.subscription('crm').setMetadata({ expirationPolicy: {} });
  await pass(minute);
  await subscription.close();
  await pass(400 * day);
  const { url } = await open();
  expect((await command('doctor')).text).toMatch(/^error +service of crm/m);
  expect((await fetchPage(url)).markup).toContain('Subscriptions without a service');

  await ptk.pubsub.subscription('crm').delete();
  for (const line of ['doctor', 'status'])
    expect(await command(line)).toMatchObject({
      code: 0,
      text: expect.stringContaining('consumer remove crm'),
    });
  const { markup } = await fetchPage(url);
  expect(markup).not.toContain('Subscriptions without a service');
  expect(markup).toContain('consumer remove crm');
});

test('a replay is shown everywhere, explains a rewound stream, and says when it brought nothing', async () => {
  const { ptk, pass, open } = await shop();
  await pass(minute);
  const from = new Date(emulator().time.nowMs());
  await ptk.publish('orders', { stream: 's', key: 'first', text: 'first' });
  await pass(minute);
  // Pub/Sub has already deleted the first message.
  await ptk.pubsub.subscription('crm').setMetadata({ retainAckedMessages: true });
  let hasReturned = false;
  const call = ptk.subscriptions.replay('crm', { from }).finally(() => {
    hasReturned = true;
  });
  await expect
    .poll(() =>
      emulator()
        .time.advance(1_000)
        .then(() => hasReturned),
    )
    .toBe(true);
  await call;
  await ptk.publish('orders', { stream: 's', key: 'second', text: 'second' });
  const passMinutes = async (count: number) => {
    for (let n = 0; n < count; n++) await pass(minute);
  };
  await passMinutes(7);

  const { url } = await open();
  const shown = async () => [
    (await command('status')).text,
    (await command('doctor')).text,
    (await fetchPage(url)).texts('main').join(),
  ];
  const cancel = 'pubsub-toolkit subscriptions replay crm --cancel';
  for (const text of await shown()) expect(text).toContain(cancel);
  expect(JSON.parse((await command('status --json')).text).status).toMatchObject({
    subscriptions: [{ registered: { replay: { fromMs: from.getTime() } } }],
    notes: [{ what: 'replay of crm' }],
    findings: [],
  });
  expect((await command('streams status s')).text).toContain('in the replay of subscription crm');

  const located = JSON.parse((await command(`status --json --project ${ptk.projectId}`)).text);
  expect(located.status.notes[0].command).toContain(
    `subscriptions replay --project ${ptk.projectId} crm`,
  );

  await passMinutes(10);
  for (const text of await shown()) {
    expect(text).toContain('Pub/Sub redelivered no message');
    expect(text).not.toContain(cancel);
    expect(text).not.toContain('nothing is wrong');
  }
});
