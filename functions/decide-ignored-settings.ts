import type { Settings } from '../src/runtime/config/settings.ts';

type Given = Pick<Settings, 'DEDUP_MODE' | 'DEDUP_EFFECTS' | 'FIFO_ON_POISON' | 'FIFO_LANE_TOPIC'>;

/**
 * The protections that a function's settings name, but do not switch on, each with its fix.
 * @param hasReconcile whether the module sink exports `reconcile`
 */
export function ignoredSettingsOf(
  { DEDUP_MODE: mode, DEDUP_EFFECTS: effects, FIFO_ON_POISON: onPoison, FIFO_LANE_TOPIC }: Given,
  hasReconcile: boolean,
): readonly string[] {
  return [
    effects === 'external' &&
      (mode === 'shadow' || mode === 'off') &&
      `DEDUP_EFFECTS=external has no effect with DEDUP_MODE=${mode}, so a crashed attempt is repeated; remove DEDUP_MODE`,
    hasReconcile &&
      mode !== 'shadow' &&
      effects !== 'external' &&
      'the sink exports reconcile, but a crashed attempt is repeated without calling it; set DEDUP_EFFECTS=external',
    FIFO_LANE_TOPIC !== '' &&
      onPoison !== 'divert' &&
      'FIFO_LANE_TOPIC has no effect; set FIFO_ON_POISON=divert, or remove FIFO_LANE_TOPIC',
  ].filter((text) => text !== false);
}
