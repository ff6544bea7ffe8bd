import { describe, expect, test } from 'vitest';
import { useBrowser } from '../../support/clients/browser.ts';
import { connections } from '../../support/setups/connected.ts';
import { serve, startConsole } from '../../support/setups/running-console.ts';
import { namesOf, populated, writes } from '../support/console-fixtures.ts';

const open = useBrowser();
const { connectedAnew, emulator } = connections();

describe('a page on another port', () => {
  test('changes nothing, neither by the forms of the console nor by the routes of the emulator', async () => {
    const ptk = await populated(await connectedAnew({ relay: false }));
    const { url, lines } = await startConsole({ emulator: emulator(), project: ptk.projectId });
    const before = await writes(ptk);
    const stranger = await serve(
      (_, response) =>
        void response.writeHead(200, { 'content-type': 'text/html' }).end('<p>hello'),
    );
    const page = await open(stranger);
    const submitted = async (to: string, fields: Readonly<Record<string, string>>) => {
      await page.goto(stranger);
      const answered = page.waitForResponse((response) => response.request().method() === 'POST');
      await page.evaluate(
        ([action, inputs]) => {
          const form = document.createElement('form');
          Object.assign(form, { method: 'post', action });
          for (const [name, value] of Object.entries(inputs))
            form.append(Object.assign(document.createElement('input'), { name, value }));
          document.body.append(form);
          form.submit();
        },
        [to, fields] as const,
      );
      const { origin } = new URL(to);
      await page.waitForURL((address) => address.origin === origin);
      return (await answered).status();
    };
    const actions = [...namesOf('actions'), ...namesOf('looks')];
    const fields = { consumer: 'billing', stream: 'order-17', number: '2', id: 'later', at: 'now' };
    expect(actions).toContain('fifo.skip');
    for (const action of actions)
      expect([action, await submitted(url, { action, ...fields })]).toEqual([action, 403]);
    for (const route of ['reset', 'shutdown', 'time'])
      expect([
        route,
        await submitted(`http://${emulator().pubsub.address}/${route}`, { advanceMs: '1' }),
      ]).toEqual([route, 403]);
    expect(await writes(ptk)).toEqual(before);
    // Each refused action is logged.
    expect(lines.map(({ action, outcome }) => [action, outcome])).toEqual(
      actions.map((action) => [action, 'refused']),
    );
  });
});
