import type { IncomingMessage } from 'node:http';
import { attempted } from '../shared/core/errors.ts';
import { system } from '../shared/core/time.ts';
import { isRepeatable } from './acting.ts';
import type { Caller } from './guard.ts';
import { plainText } from './view/html.ts';
import type { ActionResult } from './view/view.ts';

/**
 * Carries an action's result from its POST to the page after the redirect, which shows it once. The
 * URL has only a random id, and the result waits in this process's memory.
 *
 * Behind a load balancer, another instance may get the second request. For that case a cookie has
 * the form, and the result as plain text. A payload, an error's details and a confirmation are not
 * in the cookie: the other instance reads them again.
 */

/** `outcome` is `undefined` if the form must run again, which changes nothing. */
export type Posted = { readonly form: URLSearchParams; readonly outcome: ActionResult | undefined };

/** The query parameter that names a result. `script.js` removes it from the address. */
export const resultParameter = 'result';

const keptSeconds = 60;
const cookieName = 'ptk-result';
/** Browsers drop a cookie of more than 4,096 bytes. */
const mostCookieBytes = 4_000;
const mostTextCharacters = 500;

const notAvailable: Posted = {
  form: new URLSearchParams(),
  outcome: {
    kind: 'nothing',
    text: 'The result of that action is not available. This is the current state.',
  },
};

type Request = Pick<IncomingMessage, 'headers'>;

/** Shared by the consoles of a process, because resetting an emulator may select another project. */
const waiting = new Map<string, Posted & { readonly user: Caller['name'] }>();

/** @returns the result's id, and the cookie with its copy */
export function keepResult(
  request: Request,
  { name: user }: Caller,
  form: URLSearchParams,
  outcome: ActionResult,
) {
  const id = system.randomId();
  waiting.set(id, { form, outcome, user });
  system.clock.after(keptSeconds * 1_000, () => waiting.delete(id), { ref: false });
  const value = packed(id, form, outcome);
  return { id, cookie: value && cookieOf(request, value, keptSeconds) };
}

/** @returns the result, and the cookie that deletes its copy */
export function takeResult(request: Request, { name: user }: Caller, id: string | null) {
  const { cookie = '', 'sec-fetch-site': site = 'same-origin' } = request.headers;
  // A link or a typed address never shows a result.
  if (id === null || site !== 'same-origin') return {};
  const own = waiting.get(id);
  waiting.delete(id);
  const copy = unpacked(id, new RegExp(`(?:^|; )${cookieName}=([\\w-]+)`).exec(cookie)?.[1]);
  return {
    posted: (own && own.user === user ? own : copy) ?? notAvailable,
    cookie: copy && cookieOf(request, '', 0),
  };
}

/** Without a `Path`, the cookie belongs to the console's folder as the browser sees it. */
const cookieOf = ({ headers }: Request, value: string, seconds: number): string =>
  `${cookieName}=${value}; Max-Age=${seconds}; HttpOnly; SameSite=Strict${headers.origin?.startsWith('https:') ? '; Secure' : ''}`;

function packed(id: string, posted: URLSearchParams, { kind, text }: ActionResult) {
  const form = new URLSearchParams(posted);
  if (kind === 'question') form.set('ask', 'first');
  else form.delete('ask');
  const isRepeated = kind !== 'refused' && isRepeatable(form);
  const plain = isRepeated ? '' : plainText(text);
  const shown =
    plain.length > mostTextCharacters ? `${plain.slice(0, mostTextCharacters)}…` : plain;
  const result = isRepeated ? {} : { kind, text: shown };
  return [
    { id, form: [...form], ...result },
    { id, form: [], ...result },
  ]
    .map((copy) => Buffer.from(JSON.stringify(copy)).toString('base64url'))
    .find(({ length }) => length <= mostCookieBytes);
}

/** The cookie is not signed, so its text is never markup, and its form can only read. */
const unpacked = (id: string, value = ''): Posted | undefined =>
  attempted(() => {
    const copy = JSON.parse(Buffer.from(value, 'base64url').toString());
    if (copy.id !== id) return undefined;
    const form = new URLSearchParams(copy.form);
    const kind = (['done', 'nothing', 'refused'] as const).find((one) => one === copy.kind);
    if (kind) return { form, outcome: { kind, text: String(copy.text) } };
    return isRepeatable(form) ? { form, outcome: undefined } : undefined;
  });
