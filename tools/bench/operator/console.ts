import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Stage, Timing } from './timing.ts';

/** A link, or a form with its hidden fields. */
type Target = { readonly path: string; readonly form?: URLSearchParams };

/** The pages that only a search leads to. */
const searches = [
  ...['done-7', 'down-7', 'refused-7', 'later-7', 'unknown'].map((key) => `message?key=${key}`),
  'stream?stream=done-7',
  'streams?prefix=down-1',
  'dead-letters?key=refused-7',
  'dead-letters?stream=done-7',
  'delayed?topic=unused',
];

const unescaped = (text = '') =>
  text
    .replace(/&#(\d+);/g, (_, code) => String.fromCodePoint(Number(code)))
    .replaceAll('&quot;', '"')
    .replaceAll('&amp;', '&');

function targetsIn(page: string, path: string): Target[] {
  const links = page
    .matchAll(/<a [^>]*?href="(?!https?:|#)([^"#]*)/g)
    .map(([, href]) => ({ path: unescaped(href).replace(/^\.\//, '') }));
  const forms = page.matchAll(/<form [^>]*?method="post".*?<\/form>/gs).map(([form]) => {
    const fields = form.matchAll(/(?:type="hidden"|<button[^>]*?) name="([^"]*)" value="([^"]*)"/g);
    const pairs = fields.map(([, name, value]) => [unescaped(name), unescaped(value)]);
    return { path, form: new URLSearchParams(Object.fromEntries(pairs)) };
  });
  return [...links, ...forms];
}

/** Targets that differ only in the item that they show or change have the same name. */
function nameOf({ path, form }: Target): string {
  if (searches.includes(path) && !form) return `GET /${path}`;
  const [page, search] = path.split('?');
  const fields = [...(form ?? new URLSearchParams(search))]
    .filter(([name]) => name !== 'action')
    .map(([name, value]) => (['list', 'state', 'verb'].includes(name) ? `${name}=${value}` : name));
  if (form) return `POST ${form.get('action')} (${fields.join(', ')})`;
  return `GET /${page}${fields.length > 0 ? '?' : ''}${fields.join('&')}`;
}

async function startConsole({ cli, environment, endStatements }: Stage) {
  const child = spawn(process.execPath, [cli, 'console', '--port', '0', '--json'], {
    env: environment,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const ended = once(child, 'exit');
  for await (const line of createInterface({ input: child.stdout }))
    return {
      url: String(JSON.parse(line).console.url),
      async stop() {
        child.kill('SIGKILL');
        await ended;
        await endStatements();
      },
    };
  throw new Error('the console did not start');
}

/** Finds the console's pages and actions by their links and forms, and requests one of each kind. */
export function createCrawler(stage: Stage, onTiming: (name: string, timing: Timing) => void) {
  const found = new Map<string, Target>();
  const add = (target: Target) => found.getOrInsert(nameOf(target), target);
  for (const path of ['', ...searches]) add({ path });
  const requested = new Set<string>();

  async function request(url: string, { path, form }: Target) {
    const startMs = performance.now();
    const signal = AbortSignal.timeout(stage.limitMs);
    const post = form && { method: 'POST', body: form, headers: { origin: new URL(url).origin } };
    try {
      let response = await fetch(url + path, { signal, redirect: 'manual', ...post });
      const location = response.headers.get('location');
      if (location !== null) {
        const cookies = response.headers.getSetCookie().map((line) => line.split(';')[0]);
        const headers = { cookie: cookies.join('; ') };
        response = await fetch(new URL(location, response.url), { signal, headers });
      }
      for (const target of targetsIn(await response.text(), response.url.slice(url.length)))
        add(target);
      const failure = response.status >= 500 ? `status ${response.status}` : undefined;
      const timing = { seconds: (performance.now() - startMs) / 1_000, failure };
      return { timing, isAtWork: form && new URL(response.url).searchParams.has('run') };
    } catch (error) {
      if (!signal.aborted) throw error;
      return { timing: { seconds: undefined }, isAtWork: true };
    }
  }

  /** Requests what has been found and what that leads to, with or without the forms. */
  return async function crawl(mayPost: boolean): Promise<void> {
    let running = await startConsole(stage);
    try {
      for (const [name, target] of found) {
        if (requested.has(name) || (target.form && !mayPost)) continue;
        requested.add(name);
        const { timing, isAtWork } = await request(running.url, target);
        onTiming(name, timing);
        if (!isAtWork) continue;
        // Work in the background would slow the next pages, and use up that of the bulk commands.
        await running.stop();
        running = await startConsole(stage);
        await request(running.url, { path: '' });
      }
    } finally {
      await running.stop();
    }
  };
}
