import type { Failure } from '../../shared/core/errors.ts';
import { type Html, html } from './html.ts';

/** Class, code, the codes of the causes, and the place. Never the message or the stack, which may hold user data. */
export function failureLine({ name, code, causes = [], place }: Failure): Html {
  const causedBy = causes.length > 0 && html`, caused by <b>${causes.join(', ')}</b>`;
  return html`<code class="failure"><b>${name || 'Unnamed error'}${code && ` (${code})`}</b>${causedBy}${place && ` at ${place}`}</code>`;
}

/** The message and stack of an error. They count as a payload: only a look returns this, and only if `view.showsPayloads`. */
export const failureDetails = ({ message, stack }: { readonly message?: string | undefined; readonly stack?: string | undefined }): Html =>
  html`${message && html`<b>Error message</b><pre>${message}</pre>`}${stack && html`<b>Stack trace</b><pre>${stack}</pre>`}`;
