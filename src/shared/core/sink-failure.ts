import type { Failure } from './errors.ts';

/** Whether a call of an HTTP sink has failed. A handler's own error of that name has a place. */
export const isSinkFailure = ({
  name,
  code,
  place,
}: Pick<Failure, 'name' | 'code' | 'place'>): boolean =>
  name === 'SinkError' && code !== '' && !place;
