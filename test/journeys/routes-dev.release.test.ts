import { expect, test } from 'vitest';
import { freePort } from '../../tools/scripts/servers/processes.ts';
import { installedFolder } from './support/folders.ts';
import { delayFunction, openGuide, readme } from './support/routes/guide.ts';
import { expectGuaranteesUnderFaults, journeyMs } from './support/routes/traffic.ts';

test("under dev, the guide's routes deliver once, in order and never early, through faults and a kill", {
  timeout: journeyMs,
}, async () => {
  const [sinkPort, pubsubPort] = [await freePort(), await freePort()];
  const ports = `--pubsub-port ${pubsubPort} --firestore-port ${await freePort()} --tasks-port ${await freePort()}`;
  const { guide, terminal, startService } = await openGuide(
    sinkPort,
    { ':8085': `:${pubsubPort}` },
    installedFolder(),
  );
  const command = guide('Run a service locally').block('sh');
  expect(command.split(/\s+/)).toEqual(
    expect.arrayContaining(readme.block('sh').replace('8000', `${sinkPort}`).split(' ')),
  );
  async function startDev() {
    const started = terminal.start(`${command} ${ports}`);
    await expect.poll(started.output, { interval: 200 }).toContain('# ready');
    return started;
  }
  let dev = await startDev();

  // Publishes before the service has started, to show that no message is lost.
  await terminal.run(guide('Publish').block('sh'));
  const service = await startService();
  await service.expectPrintedOutput();

  // The docs' shorter Python snippets depend on publish.py. Importing it publishes its messages
  // again, as duplicates.
  const snippets = [
    'from publish import *; data = b"paid"',
    readme.block('py'),
    guide('Number your own messages').block('py'),
    delayFunction.block('py'),
  ];
  await terminal.run('python3 -c "$1"', snippets.join('\n'));
  await expect.poll(service.lines).toContain("received call-17 b'call back'");
  await expect
    .poll(() =>
      service
        .lines()
        .slice(4)
        .filter((line) => line.includes('order-')),
    )
    .toEqual([1, 2].map((version) => `received order-18%2F${version} b'changed'`));
  await terminal.run(String(/^curl .*/m.exec(dev.output())));
  await expect.poll(() => dev.output().match(/ delivered key=/g)).toHaveLength(8);
  await service.stop();

  const exported = [...dev.output().matchAll(/^export (\w+)=(.*)/gm)];
  await expectGuaranteesUnderFaults({
    terminal,
    sinkPort,
    env: Object.fromEntries(exported.map(([, name, value]) => [name, value])),
    async killAndRestart() {
      await dev.stop('SIGKILL');
      dev = await startDev();
    },
  });
  await dev.stop('SIGINT');
  const isListening = () =>
    fetch(`http://127.0.0.1:${pubsubPort}`).then(
      () => true,
      () => false,
    );
  await expect.poll(isListening).toBe(false);
});
