import type { FaultKind, FaultRule } from '../../emulator/core/faults.ts';
import { textOf } from '../../shared/core/errors.ts';
import { type Html, html } from '../view/html.ts';
import { button, facts, grouped, table } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { emulatorOf } from './emulator-time.ts';

/** Which faults may happen, how often each did, and a form for one more. */
export function faultsOf(view: View): Html {
  const { faults } = emulatorOf(view);
  const rules = faults.rules();
  const counts = Object.entries(faults.counts());
  const happened = counts.filter(([, count]) => count > 0).map(([kind, count]) => `${kind} ${grouped(count)}`);
  return html`
<div id="faults" data-live>
<p>${rules.length === 0 ? 'Nothing goes wrong on purpose.' : 'These go wrong on purpose:'}${happened.length > 0 && ` So far: ${happened.join(', ')}.`}</p>
${
  rules.length > 0 &&
  html`${table(['Fault', 'Where', 'How likely', 'How often yet', 'Wait'], rules.map(cellsOf))}
<div class="buttons">${button(view, { action: 'emulator.faultless', label: 'Let nothing go wrong', fields: {} }, 'quiet')}</div>`
}
</div>
${view.may('emulator.fault') && formFor(counts.map(([kind]) => kind))}`;
}

const cellsOf = ({ kind, rpc, resource, probability = 1, times, delayMs }: FaultRule) => [
  kind,
  [rpc, resource].filter((text) => text !== undefined).join(' ') || 'everywhere',
  `${probability * 100} %`,
  times === undefined ? 'without end' : grouped(times),
  delayMs !== undefined && `${grouped(delayMs)} ms`,
];

const formFor = (kinds: readonly string[]) => html`
<details id="fault" class="ask"><summary>Let something go wrong …</summary>
<form method="post">
<input type="hidden" name="action" value="emulator.fault">
${facts([
  ['Fault', html`<select name="kind" aria-label="Fault">${kinds.map((kind) => html`<option>${kind}</option>`)}</select>`],
  ['Where', html`<input name="resource" aria-label="Where" placeholder="part of a name; empty: everywhere">`],
  ['Call', html`<input name="rpc" aria-label="Call" placeholder="Publisher.Publish; empty: any">`],
  ['How likely', html`<input name="percent" aria-label="How likely" type="number" min="0" max="100" value="100"> %`],
  ['How often', html`<input name="times" aria-label="How often" type="number" min="1" value="1" placeholder="without end">`],
  ['Wait', html`<input name="delayMs" aria-label="Wait" type="number" min="1"> ms, for delay, reorder and slow-call`],
])}
<button class="main">Let it happen</button>
</form></details>`;

export const addFault: Action = async (view, form) => {
  const { faults } = emulatorOf(view);
  const text = (name: string) => form.get(name)?.trim() || undefined;
  const number = (name: string) => (text(name) === undefined ? undefined : Number(text(name)));
  const given = {
    kind: text('kind') as FaultKind,
    rpc: text('rpc'),
    resource: text('resource'),
    probability: (number('percent') ?? 100) / 100,
    times: number('times'),
    delayMs: number('delayMs'),
  };
  const rule = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as FaultRule;
  const isThere = faults.rules().some((other) => JSON.stringify(other) === JSON.stringify(rule));
  if (isThere) return { kind: 'nothing', text: 'This fault may happen already.' };
  try {
    faults.add(rule);
  } catch (error) {
    return { kind: 'refused', text: textOf(error) };
  }
  return { kind: 'done', text: `From now on ${rule.kind} may happen.`, about: { ...rule } };
};

export const removeFaults: Action = async (view) => {
  const { faults } = emulatorOf(view);
  if (faults.rules().length === 0) return { kind: 'nothing', text: 'Nothing goes wrong on purpose.' };
  faults.replace([]);
  return { kind: 'done', text: 'Nothing goes wrong on purpose any more.' };
};
