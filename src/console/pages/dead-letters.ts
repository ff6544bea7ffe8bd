import type { Page, Section } from '../view/view.ts';
import { oncePerForm } from './form-once.ts';
import { actOnGroup, batchPage } from './letters-batch.ts';
import { importLetters } from './letters-import.ts';
import { groupPage, listPage } from './letters-list.ts';
import { actOnLetter, letterPage, showError } from './letters-one.ts';
import { overviewPage, showCauses } from './letters-overview.ts';
import { path } from './letters-parts.ts';
import { fetchLetters, redriveLetters } from './letters-preview.ts';

const page: Page = (view, query) => {
  if (query.has('id')) return letterPage(view, query);
  if (query.has('run')) return batchPage(view, query);
  if (query.has('group')) return groupPage(view, query);
  const isList = ['state', 'key', 'stream', 'consumer', 'batch'].some((name) => query.has(name));
  return (isList ? listPage : overviewPage)(view, query);
};

export const deadLetters: Section = {
  path,
  title: 'Dead letters',
  page,
  actions: {
    'letters.retry': actOnLetter('retry'),
    'letters.discard': actOnLetter('discard'),
    'letters.retryAll': actOnGroup('retry'),
    'letters.discardAll': actOnGroup('discard'),
    'letters.import': importLetters,
    'letters.redrive': oncePerForm(redriveLetters(false)),
  },
  looks: {
    'letters.causes': showCauses,
    'letters.error': showError,
    'letters.fetch': fetchLetters,
    'letters.try': redriveLetters(true),
  },
  badge: ({ deadLetters: count }) => ({ count, tone: 'bad', what: 'stored' }),
};
