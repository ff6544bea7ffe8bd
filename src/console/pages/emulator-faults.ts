import type { FaultKind, FaultRule } from '../../emulator/core/faults.ts';
import { durationMsOf } from '../../operator/typed-time.ts';
import { malformed, textOf } from '../../shared/core/errors.ts';
import { type Html, html } from '../view/html.ts';
import { button, exactLengthOf, facts, grouped, inputRow, table } from '../view/parts.ts';
import type { Action, View } from '../view/view.ts';
import { emulatorOf } from './emulator-time.ts';

/** The fault rules, how often each kind has fired, and a form to add a rule. */
export function faultsOf(view: View): Html {
  const { faults } = emulatorOf(view);
  const rules = faults.rules();
  const counts = Object.entries(faults.counts());
  const happened = counts
    .filter(([, count]) => count > 0)
    .map(([kind, count]) => `${kind} ${grouped(count)}`);
  return html`
<div id="faults" data-live>
<p>${rules.length === 0 ? 'No fault rules.' : 'Active fault rules.'}${happened.length > 0 && ` Injected so far: ${happened.join(', ')}.`}</p>
${
  rules.length > 0 &&
  html`${table(['Fault', 'Applies to', 'Probability', 'Remaining', 'Delay'], rules.map(cellsOf))}
<div class="buttons">${button(view, { action: 'emulator.faultless', label: 'Remove all rules', fields: {} }, 'quiet')}</div>`
}
</div>
${
  view.may('emulator.fault') &&
  formFor(
    counts.map(([kind]) => kind),
    view.typed('emulator.fault'),
  )
}`;
}

const cellsOf = ({ kind, rpc, resource, probability = 1, times, delayMs }: FaultRule) => [
  kind,
  [rpc, resource].filter((text) => text !== undefined).join(' ') || 'everything',
  `${probability * 100} %`,
  times === undefined ? 'unlimited' : grouped(times),
  delayMs !== undefined && exactLengthOf(delayMs),
];

const formFor = (kinds: readonly string[], typed: ReturnType<View['typed']>) => html`
<details id="fault" class="ask"${typed && html` open`}><summary>Add a fault rule …</summary>
<form method="post">
<input type="hidden" name="action" value="emulator.fault">
${facts([
  [
    'Fault',
    html`<select name="kind" aria-label="Fault">${kinds.map((kind) => html`<option${kind === typed?.kind && html` selected`}>${kind}</option>`)}</select>`,
  ],
  inputRow('Resource', 'resource', typed?.resource, 'part of a name; empty: any'),
  inputRow('RPC', 'rpc', typed?.rpc, 'Publisher.Publish; empty: any'),
  [
    'Probability',
    html`<input name="percent" aria-label="Probability" type="number" min="0" max="100" value="${typed?.percent ?? 100}"> %`,
  ],
  [
    'Times',
    html`<input name="times" aria-label="Times" type="number" min="1" value="${typed?.times ?? 1}" placeholder="unlimited">`,
  ],
  [
    'Delay',
    html`<input name="delay" aria-label="Delay" value="${typed?.delay}" placeholder="250ms or 5s"> for delay, reorder and slow-call`,
  ],
])}
<button class="main">Add rule</button>
</form></details>`;

export const addFault: Action = async (view, form) => {
  const { faults } = emulatorOf(view);
  const text = (name: string) => form.get(name)?.trim() || undefined;
  const number = (name: string) => (text(name) === undefined ? undefined : Number(text(name)));
  const delay = text('delay');
  const delayMs = delay === undefined ? undefined : Math.ceil(durationMsOf(delay));
  if (Number.isNaN(delayMs))
    throw malformed(
      `the delay is "${delay}"; it must be a duration with its unit, such as 250ms or 5s`,
    );
  const given = {
    kind: text('kind') as FaultKind,
    rpc: text('rpc'),
    resource: text('resource'),
    probability: (number('percent') ?? 100) / 100,
    times: number('times'),
    delayMs,
  };
  const rule = Object.fromEntries(
    Object.entries(given).filter(([, value]) => value !== undefined),
  ) as FaultRule;
  const isThere = faults.rules().some((other) => JSON.stringify(other) === JSON.stringify(rule));
  if (isThere) return { kind: 'nothing', text: 'This rule already exists.' };
  try {
    faults.add(rule);
  } catch (error) {
    return { kind: 'refused', text: textOf(error) };
  }
  return { kind: 'done', text: `Added a rule for ${rule.kind}.`, about: { ...rule } };
};

export const removeFaults: Action = async (view) => {
  const { faults } = emulatorOf(view);
  if (faults.rules().length === 0) return { kind: 'nothing', text: 'There are no fault rules.' };
  faults.replace([]);
  return { kind: 'done', text: 'Removed all fault rules.' };
};
