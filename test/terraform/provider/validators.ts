import { text, type Value } from './values.ts';

/** Returns the reason why a value is invalid, or `undefined` if the value is valid. */
export type Constraint = (value: Value) => string | undefined;

export const numberFrom =
  (min: number, max: number): Constraint =>
  (value) =>
    typeof value === 'number' && (value < min || value > max)
      ? `is ${value}; it must lie between ${min} and ${max}`
      : undefined;

export const oneOf =
  (...allowed: readonly string[]): Constraint =>
  (value) =>
    typeof value === 'string' && !allowed.includes(value)
      ? `is "${value}"; it must be one of ${allowed.join(', ')}`
      : undefined;

export const like =
  (pattern: RegExp, about: string): Constraint =>
  (value) =>
    typeof value === 'string' && !pattern.test(value)
      ? `is "${value}"; it must be ${about}`
      : undefined;

/** Matches the random string that `mock_provider` generates for a computed attribute. */
const mockValue = /^[a-z0-9]{8}$/;

/**
 * A pattern constraint for a value that comes from another resource. Mock values are accepted,
 * because they have no format and the real provider accepts them.
 */
export const takenFrom =
  (pattern: RegExp, about: string): Constraint =>
  (value) =>
    mockValue.test(text(value)) ? undefined : like(pattern, about)(value);

/** A range constraint for a duration in Google's format: seconds with the suffix `s`. */
export const secondsFrom =
  (min: number, max: number): Constraint =>
  (value) => {
    if (typeof value !== 'string') return undefined;
    const [, seconds] = /^(\d+(?:\.\d{1,9})?)s$/.exec(value) ?? [];
    if (seconds === undefined) return `is "${value}"; it must be seconds with an s, as "${min}s"`;
    return Number(seconds) < min || Number(seconds) > max
      ? `is "${value}"; it must lie between ${min}s and ${max}s`
      : undefined;
  };

export const either =
  (constraint: Constraint, ...allowed: readonly string[]): Constraint =>
  (value) =>
    allowed.includes(text(value)) ? undefined : constraint(value);
