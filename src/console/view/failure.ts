import { hiddenTextAdvice, lacksText } from '../../operator/diagnosis/hidden-text.ts';
import { sinkAdviceOf } from '../../operator/diagnosis/sink-advice.ts';
import { type Failure, failureLine as lineOf, withoutDetails } from '../../shared/core/errors.ts';
import { type Html, html } from './html.ts';

/**
 * Renders an error's class, its code, the codes of its causes and its location. Omits the message
 * and the stack, which may hold user data.
 */
export const failureLine = (failure: Failure): Html =>
  html`<code class="failure">${lineOf(withoutDetails(failure))}</code>`;

export const hiddenTextHint = html`<span class="hint">${hiddenTextAdvice}</span>`;

/**
 * Advice below an error: what to check if a function failed to deliver a message to its
 * destination, and how to see the error's text.
 */
export const errorAdvice = (failure: Failure | null | undefined): Html[] => [
  ...sinkAdviceOf(failure).map((text) => html`<div>${text}</div>`),
  ...(lacksText(failure) ? [hiddenTextHint] : []),
];

export type ErrorDetails = {
  readonly message?: string | undefined;
  readonly stack?: string | undefined;
};

/**
 * Renders an error's message and stack. Both may hold user data, so call this only from a read-only
 * action (`Section.looks`), only if `view.showsPayloads`, and after `view.redactError`.
 */
export const failureDetails = ({ message, stack }: ErrorDetails): Html =>
  html`${message && html`<b>Error message</b><pre>${message}</pre>`}${stack && html`<b>Stack trace</b><pre>${stack}</pre>`}`;
