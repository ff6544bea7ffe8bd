import { test } from 'vitest';
import {
  type AlertCase,
  expectAlerts,
  rulesFile,
  withDots,
} from '../../support/servers/prometheus.ts';

type Case = AlertCase & { readonly title: string };

const reporting = { 'ptk_outbox_pending{database="db"}': '0x60' };
const ofCrm = (gauge: string, instance = 'a') =>
  `ptk_subscription_${gauge}{database="db",subscription="crm",instance="${instance}"}`;

const cases: readonly Case[] = [
  {
    title: 'an alert keeps firing while no worker reports, and ends with the next worker’s value',
    series: {
      ...reporting,
      [ofCrm('blocked')]: `0 5 5 ${'NaN '.repeat(20)}`,
      [ofCrm('blocked', 'b')]: '_x8 5 5 0x10',
    },
    firing: { 0: [], 1: ['PtkBlockedStreams'], 7: ['PtkBlockedStreams'], 10: [] },
  },
  {
    title: 'a dead letter fires at once',
    series: { ...reporting, [ofCrm('dead_letters')]: '0 1 0' },
    firing: { 0: [], 1: ['PtkDeadLetters'], 2: [] },
  },
  {
    title: 'a wait of more than an hour fires after five minutes',
    series: { ...reporting, [ofCrm('oldest_wait_seconds')]: '3600+60x10' },
    firing: { 5: [], 6: ['PtkOldWait'] },
  },
  {
    title: 'an outbox entry of more than ten minutes fires after five minutes',
    series: { ...reporting, 'ptk_outbox_oldest_age_seconds{database="db"}': '600+60x10' },
    firing: { 5: [], 6: ['PtkOldOutbox'] },
  },
  {
    title: 'a delayed message that is more than ten minutes overdue fires after five minutes',
    series: { ...reporting, 'ptk_delay_overdue_seconds{database="db"}': '600+60x10' },
    firing: { 5: [], 6: ['PtkOverdueDelays'] },
  },
  {
    title: 'stopped gauges fire, although a database with the same schema reports',
    series: {
      'ptk_outbox_pending{database="db",database_name="a"}': '0x60',
      'ptk_outbox_pending{database="db",database_name="b"}': '0',
    },
    firing: { 14: [], 16: ['PtkGaugesAbsent'] },
  },
  {
    title: 'a pause of more than twelve hours fires at once',
    series: { ...reporting, [ofCrm('paused_seconds')]: '43200 43260 0' },
    firing: { 0: [], 1: ['PtkLongPause'], 2: [] },
  },
  {
    title: 'gauges that were never reported fire',
    series: { up: '1x60' },
    firing: { 4: [], 5: ['PtkGaugesAbsent'] },
  },
  {
    title: 'withdrawn gauges of one database fire, although another database reports',
    series: { ...reporting, 'ptk_outbox_pending{database="other"}': `0 ${'NaN '.repeat(30)}` },
    firing: { 14: [], 16: ['PtkGaugesAbsent'] },
  },
];

test.each(cases)('with underscores, $title', (alertCase) => expectAlerts(rulesFile, alertCase));

test.each(cases)('with dots, $title', ({ series, firing }) => {
  const renamed = Object.entries(series).map(([name, values]) => [withDots(name), values]);
  expectAlerts(rulesFile, { series: Object.fromEntries(renamed), firing });
});

test('while a service changes its exporter, an alert keeps firing and the gauges are not absent', () => {
  const [pending, blocked] = ['ptk_outbox_pending{database="db"}', ofCrm('blocked')];
  expectAlerts(rulesFile, {
    series: {
      [pending]: '0x5',
      [blocked]: '1x5',
      [withDots(pending)]: '_x3 0x30',
      [withDots(blocked)]: '_x3 1x30',
    },
    firing: { 4: ['PtkBlockedStreams'], 30: ['PtkBlockedStreams'] },
  });
});
