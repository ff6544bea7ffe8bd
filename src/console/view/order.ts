import { orderAdviceOf, replayCommandsOf } from '../../operator/diagnosis/describe-order.ts';
import type { OutOfOrder } from '../../shared/core/diagnosis.ts';
import { type Html, html } from './html.ts';
import { prose } from './parts.ts';

type Orders = readonly (OutOfOrder | undefined)[];

/** Renders the CLI commands that replay a subscription, for which the console has no button. */
export const replayCommands = (...orders: Orders): Html[] =>
  replayCommandsOf(...orders).map(({ command }) => html`<div><code>${command}</code></div>`);

/** Warns that a retry changes the message order, and shows the commands that preserve the order. */
export const orderWarning = (...orders: Orders): Html[] =>
  orderAdviceOf(...orders).map(
    (text) => html`<div class="hint">${prose(text)}${replayCommands(...orders)}</div>`,
  );
