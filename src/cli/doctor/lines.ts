import { styleText } from 'node:util';
import { printable } from '../../shared/core/printable.ts';
import { fixLines } from '../advice/printed-commands.ts';
import { type Location, located } from '../command-line/location.ts';
import type { CheckResult, Finding, Unchecked } from './facts.ts';

const colours = {
  ok: 'green',
  error: 'red',
  failed: 'red',
  warning: 'yellow',
  'not checked': 'gray',
} as const;

/** Colours a level's name on a terminal, unless NO_COLOR is set. */
export const coloured = (level: keyof typeof colours): string =>
  styleText(colours[level], level, { stream: process.stdout });

/**
 * Adds the project and database flags to every suggested command, so that each command reaches the
 * data that was checked.
 */
export function locatedResult<Part extends CheckResult>(outcome: Part, location: Location): Part {
  const add = <One extends Partial<Pick<Finding, 'command' | 'otherCommands'>>>(one: One): One => ({
    ...one,
    ...(one.command !== undefined && { command: located(one.command, location) }),
    ...(one.otherCommands && { otherCommands: one.otherCommands.map(add) }),
  });
  return {
    ...outcome,
    findings: (outcome.findings ?? []).map(add),
    notChecked: (outcome.notChecked ?? []).map(add),
    ...(outcome.notes && { notes: outcome.notes.map(add) }),
  };
}

const linesOf = (
  level: keyof typeof colours,
  one: Finding | Unchecked,
  ownCommand?: string,
): string[] => [
  `${coloured(level)}  ${printable(`${one.what}: ${one.why}`)}`,
  ...fixLines(one.command === ownCommand ? { ...one, command: undefined } : one).map(printable),
];

/**
 * Each finding and each thing that was not checked, with its command below it.
 * @param ownCommand the command that prints these lines, which would be useless as advice
 */
export const problemLines = (
  { findings = [], notes = [], notChecked = [] }: CheckResult,
  ownCommand?: string,
): string[] => [
  ...[...findings, ...notes].flatMap((one) => linesOf(one.level, one, ownCommand)),
  ...notChecked.flatMap((one) => linesOf('not checked', one, ownCommand)),
];

/**
 * Kinds of passed checks that may number hundreds, and are then printed as one line. Each entry has
 * the prefix that identifies the kind, and the subject and text of that line.
 */
const repeated = [
  ['service of ', 'services of subscriptions', 'none has stopped'],
  ['subscription ', 'subscriptions', 'no problem found'],
  ['topic ', 'topics', 'they exist'],
  ['queue ', 'queues', 'they are running, with unlimited attempts'],
  ['retry queue ', 'retry queues', 'they are running'],
  ['dead letters in ', 'dead-letter subscriptions', 'none has dead letters to import'],
] as const;
const mostOfKind = 3;

/** One line for each passed check. Many checks of the same kind are summarised in one line. */
export function checkedLines({ checked = [] }: CheckResult): string[] {
  const kinds = Map.groupBy(
    checked,
    (one) => repeated.find(([start]) => one.what.startsWith(start)) ?? one,
  );
  return [...kinds]
    .flatMap(([kind, all]) =>
      'what' in kind || all.length <= mostOfKind
        ? all
        : { what: `${all.length} ${kind[1]}`, found: kind[2] },
    )
    .map(({ what, found }) => `${coloured('ok')}  ${printable(`${what}: ${found}`)}`);
}

/**
 * @param isReadable whether the account was allowed to read. If so and nothing was checked, the
 *   project has nothing to check
 */
export function summaryLines(
  { findings, notes, notChecked, checked }: Required<CheckResult>,
  isLocal: boolean,
  isReadable = false,
): string[] {
  const left = notChecked.length === 0 ? '' : `; ${notChecked.length} not checked`;
  if (findings.length > 0)
    return [
      `${findings.length} ${findings.length === 1 ? 'problem' : 'problems'} found${left}`,
      ...(isLocal
        ? []
        : [
            'If Terraform manages a resource or a setting, change its inputs instead: the next apply undoes a manual fix.',
          ]),
    ];
  // A warning that names a consumer is about its messages, so the summary must not say that nothing
  // is wrong.
  if (checked.length > 0 && notes.some(({ consumer }) => consumer !== undefined))
    return [`no error was found, but read the warnings above${left}`];
  if (checked.length > 0) return [`nothing is wrong with what was checked${left}`];
  if (isReadable)
    return [
      'nothing could be checked about messages: is this the right project, database and consumer, and has a service run?',
    ];
  return [
    'nothing could be checked: this account needs roles/datastore.viewer and roles/pubsub.viewer',
  ];
}

/** The exit code: 1 if there is a finding, 2 if nothing could be checked, and otherwise 0. */
export const exitCodeOf = ({ findings, checked }: Required<CheckResult>): number =>
  findings.length > 0 ? 1 : checked.length > 0 ? 0 : 2;
