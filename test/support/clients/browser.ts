import {
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  chromium,
  type Page,
} from 'playwright-core';
import { afterAll, beforeAll, beforeEach, inject, onTestFinished } from 'vitest';
import { quietChromium } from '../servers/chromium.ts';
import { hangMs } from '../time/until.ts';

/** Forbidden behaviour of a page: dialogs, errors and requests to other origins. */
export type Faults = {
  readonly dialogs: string[];
  readonly errors: string[];
  readonly strangers: string[];
};

/**
 * Shares one browser among the tests of a file. Each `open` returns a page with its own profile,
 * which is closed after the test. The tests are skipped if Chromium is not installed.
 */
export function useBrowser() {
  const executablePath = inject('chromium');
  let browser: Browser;
  beforeAll(async () => {
    if (executablePath)
      browser = await chromium.launch({ executablePath, args: quietChromium, timeout: hangMs });
  });
  beforeEach(({ skip }) =>
    skip(!executablePath, 'need Chromium (install chromium, or set CHROMIUM)'),
  );
  afterAll(() => browser?.close());
  return async function open(
    url: string,
    options: BrowserContextOptions = {},
  ): Promise<Page & { readonly faults: Faults }> {
    const context: BrowserContext = await browser.newContext({ baseURL: url, ...options });
    context.setDefaultTimeout(hangMs);
    onTestFinished(() => context.close());
    const page = await context.newPage();
    const faults: Faults = { dialogs: [], errors: [], strangers: [] };
    page.on('dialog', (dialog) => {
      faults.dialogs.push(dialog.message());
      void dialog.dismiss();
    });
    // Chromium reports content security policy violations as console errors.
    page.on(
      'console',
      (message) => message.type() === 'error' && faults.errors.push(message.text()),
    );
    page.on('pageerror', ({ message }) => faults.errors.push(message));
    page.on('request', (request) => {
      if (new URL(request.url()).origin !== new URL(url).origin)
        faults.strangers.push(request.url());
    });
    await page.goto(url);
    return Object.assign(page, { faults });
  };
}
