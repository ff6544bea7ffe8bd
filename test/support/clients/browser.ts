import { type Browser, type BrowserContext, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, inject, onTestFinished } from 'vitest';
import { quietChromium } from '../servers/chromium.ts';
import { hangMs } from '../time/until.ts';

/** What a page did that no page may do. */
export type Faults = {
  readonly dialogs: string[];
  readonly errors: string[];
  readonly strangers: string[];
};

/**
 * One browser for the tests of a file; each `open` gives a page of its own profile, closed after
 * the test. Without a Chromium they are skipped.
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
  return async function open(url: string): Promise<Page & { readonly faults: Faults }> {
    const context: BrowserContext = await browser.newContext({ baseURL: url });
    context.setDefaultTimeout(hangMs);
    onTestFinished(() => context.close());
    const page = await context.newPage();
    const faults: Faults = { dialogs: [], errors: [], strangers: [] };
    page.on('dialog', (dialog) => {
      faults.dialogs.push(dialog.message());
      void dialog.dismiss();
    });
    // Chromium tells what the content security policy has stopped as an error of the page.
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
