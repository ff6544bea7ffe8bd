/**
 * `npm run screenshots`: takes the pictures of the console in `docs/`, during a staged incident.
 */

import { writeFileSync } from 'node:fs';
import { chromium } from 'playwright-core';
import { chromiumPath, quietChromium } from '../../test/support/servers/chromium.ts';
import { stageIncident } from './console-incident.ts';
import {
  type Pictured,
  pictured,
  pictureOf,
  pictureSources,
  sourceOf,
} from './console-pictures.ts';

const addresses: Readonly<Record<Pictured, string>> = {
  overview: '',
  'dead-letters': 'dead-letters',
  stream: 'stream?stream=order-1017&consumer=billing',
  message: 'message?key=order-1017%2Finvoice',
  delayed: 'delayed',
  once: 'once',
};

const path = chromiumPath();
if (path === undefined)
  throw new Error(
    'the pictures need a Chromium: install Debian’s package chromium, or set CHROMIUM to the path of one',
  );
const { url } = await stageIncident();
const browser = await chromium.launch({ executablePath: path, args: quietChromium });
const view = await browser.newPage({ timezoneId: 'UTC' });
for (const page of pictured) {
  await view.setViewportSize({ width: 1_200, height: page === 'overview' ? 960 : 660 });
  await view.goto(url + addresses[page]);
  await view.screenshot({ path: pictureOf(page) });
}
writeFileSync(
  pictureSources,
  `${JSON.stringify(Object.fromEntries(pictured.map((page) => [page, sourceOf(page)])), undefined, 2)}\n`,
);
await browser.close();
process.exit(0);
