import { alignedLines } from '../command-line/aligned-lines.ts';
import type { MonthPlan, Offer } from './decide.ts';
import { dayMs, monthMs } from './quantities.ts';

const amount = (value: number): string =>
  value.toLocaleString(
    'en-US',
    value < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 },
  );
const money = (value: number): string =>
  value.toLocaleString('en-US', { minimumFractionDigits: 2, maximumFractionDigits: 2 });

const timeUnits = [
  ['d', dayMs],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const;

function time(ms: number): string {
  const [unit, size] = timeUnits.find(([, least]) => ms >= least) ?? ['ms', 1];
  // Without a thousands separator, which the duration flags refuse.
  return `${amount(ms / size).replaceAll(',', '')} ${unit}`;
}

const columns: typeof alignedLines = (sides, rows) =>
  alignedLines(sides, rows).map((line) => `  ${line}`);

/** Formats a plan as text. @param pricesFile the value of `--prices`, if given */
export function linesOf(plan: MonthPlan, pricesFile?: string): string[] {
  const { way, load, prices } = plan;
  const messages = (load.perSecond * monthMs) / 1_000;
  const assumed = [
    `${amount(load.bytes)} bytes each`,
    way.order && `${amount(load.streams)} ${load.streams === 1 ? 'stream' : 'streams'}`,
    way.delay &&
      `delayed by ${time(load.delayMs)} ${load.queues > 0 ? 'in Cloud Tasks' : 'without a queue'}`,
    load.workers > 1 && `${amount(load.workers)} workers`,
    `keys kept for ${time(load.keepMs)}`,
    ...(['duplicates', 'early', 'together', 'retries'] as const).map(
      (share) => load[share] > 0 && `${amount(load[share] * 100)}% ${share}`,
    ),
  ];
  const remarkOn = ({ name, exceeds, tradeOffs }: Offer) =>
    exceeds.length > 0
      ? `not possible: ${exceeds.join(', ')}`
      : name === plan.name
        ? 'as above'
        : tradeOffs.join('; ');
  const source = pricesFile
    ? `the prices of ${pricesFile}`
    : `list prices for ${prices.region}, compiled ${prices.date} (--prices replaces them)`;
  return [
    plan.name,
    `${amount(load.perSecond)} messages a second (${amount(messages)} a month), ${assumed.filter(Boolean).join(', ')}`,
    '',
    `A month costs about ${money(plan.cost)} ${prices.currency}, ${money((plan.cost / messages) * 1e6)} for a million messages`,
    ...columns(
      'rlrl',
      plan.items.map((item) => [money(item.cost), item.item, amount(item.amount), item.unit]),
    ),
    '',
    'Limits',
    ...columns(
      'll',
      plan.limits.flatMap(({ state, limit, used, most, kind, remedy }) => [
        [state, `${limit}: ${amount(used)} of ${amount(most)} (${kind})`],
        ...(state === 'ok' ? [] : [['', remedy]]),
      ]),
    ),
    '',
    'Ways of use',
    ...columns(
      'rll',
      plan.ways.map((offer) => [money(offer.cost), short(offer.name), remarkOn(offer)]),
    ),
    `Cheapest: ${short(plan.cheapest ?? 'none is possible')}`,
    ...(plan.cheapest === plan.cheapestWithoutTradeOff
      ? []
      : [
          `Cheapest without a trade-off: ${short(plan.cheapestWithoutTradeOff ?? 'none is possible')}`,
        ]),
    '',
    `By ${source}.`,
    ...(way.delay && way.via === 'connect' && load.queues > 0
      ? [
          'If you pass no queues to connect, delays wait in the database: plan that with --queues 0.',
        ]
      : []),
    `Excludes free tiers, network, logs, and ${way.via === 'functions' ? 'what your sink costs' : 'your own processes'}.`,
  ];
}

/** Strips the `via` prefix from a setup's name, because all setups of a plan share that prefix. */
const short = (name: string): string => name.replace(/^\w+: /, '');
