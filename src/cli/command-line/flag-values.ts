import { pastTimestampOf } from '../../shared/core/due.ts';
import { textOf } from '../../shared/core/errors.ts';
import { idRule, subscriptionName, topicName } from '../../shared/core/names.ts';
import { UsageError } from './failure.ts';

/** The value of a numeric flag, if it is given. @throws UsageError */
export function wholeNumber(
  flag: string,
  text: string | undefined,
  least: number,
  most?: number,
): number | undefined {
  if (text === undefined) return undefined;
  const value = /^(0|[1-9]\d*)$/.test(text) ? Number(text) : Number.NaN;
  if (value >= least && value <= (most ?? Number.MAX_SAFE_INTEGER)) return value;
  const range = most === undefined ? least : `${least} to ${most}`;
  throw new UsageError(`--${flag} is "${text}"; it must be a whole number from ${range}`);
}

/** @throws UsageError */
export function pastTimeOf(flag: string, text: string): number {
  try {
    return pastTimestampOf(text, `--${flag}`);
  } catch (error) {
    throw new UsageError(textOf(error));
  }
}

/** Validates the optional name of a dead-letter subscription. @throws UsageError */
export function checkSubscriptionFlag(given: string | undefined): void {
  if (given !== undefined && !subscriptionName.test(given))
    throw new UsageError(`--subscription is "${given}"; a subscription name has ${idRule}`);
}

/** @throws UsageError */
export function checkTopicFlag(flag: string, given: string | undefined): void {
  if (given !== undefined && !topicName.test(given))
    throw new UsageError(`--${flag} is "${given}", which is not a valid topic name`);
}
