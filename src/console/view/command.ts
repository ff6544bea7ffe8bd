import { quoted } from '../../shared/core/quoted.ts';
import { type Html, html } from './html.ts';

/** A command of the CLI, ready to paste into a shell. */
export const printedCommand = (words: string, operand: string): Html =>
  html`<code>pubsub-toolkit ${words} ${operand.startsWith('-') && '-- '}${quoted(operand)}</code>`;
