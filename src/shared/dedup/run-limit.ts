import type { LayerParts } from '../core/delivery.ts';
import { readOptions } from '../core/options.ts';
import type { DedupParts } from './key-layer-parts.ts';
import { dedupOptions } from './options.ts';
import { consumerScope } from './run.ts';

/**
 * The deadline that `maxRunMs` sets.
 * @throws INVALID_SETTINGS if the consumer's name or an option is invalid
 */
export function runLimitOf(
  { consumer }: Pick<LayerParts, 'consumer'>,
  options: DedupParts['options'],
) {
  consumerScope(consumer);
  const { maxRunMs, leaseMs } = readOptions(dedupOptions, options);
  return { ms: maxRunMs, graceMs: leaseMs, option: 'maxRunMs' };
}
