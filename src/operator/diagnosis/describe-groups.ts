import { blockExplanations } from './block-explanations.ts';
import type { CauseGroup } from './decide-groups.ts';
import { sinkAdviceOf } from './sink-advice.ts';

/** What to do about a group, in the same words for every tool. */
export function adviceOfGroup({ cause, problems }: CauseGroup): readonly string[] {
  switch (cause.kind) {
    case 'blocked':
      return [...sinkAdviceOf(cause.failure), blockExplanations[cause.reason].advice];
    case 'missing':
      return [
        cause.reason === 'publisher-unseen'
          ? 'Their publisher uses another database; run doctor there. If this database was restored, seek the subscription to before the backup.'
          : 'Check the backlog of the subscription and its dead-letter topic.',
        'Skip the messages only if they expired or are older than the subscription, or the subscription was purged or recreated. A skipped message that still arrives becomes a dead letter.',
      ];
    case 'retrying': {
      // A diagnosis also knows about a pause and an overdue attempt.
      const waiting = problems.find(({ diagnosis }) => diagnosis.state === 'retrying');
      return waiting
        ? [waiting.diagnosis.advice]
        : [
            ...sinkAdviceOf(cause.failure),
            'Fix the cause; the messages are retried automatically.',
          ];
    }
  }
}
