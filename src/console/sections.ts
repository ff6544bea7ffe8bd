import { deadLetters } from './pages/dead-letters.ts';
import { delayed } from './pages/delayed.ts';
import { emulator } from './pages/emulator.ts';
import { emulatorDocuments } from './pages/emulator-documents.ts';
import { emulatorMessages } from './pages/emulator-messages.ts';
import { emulatorTasks } from './pages/emulator-tasks.ts';
import { failures } from './pages/failures.ts';
import { message } from './pages/message.ts';
import { outbox } from './pages/outbox.ts';
import { overview } from './pages/overview.ts';
import { stream } from './pages/stream.ts';
import { streams } from './pages/streams.ts';
import { takeOver } from './pages/take-over.ts';
import type { Section } from './view/view.ts';

/** Every page, in the order of the menu. */
export const sections: readonly Section[] = [
  overview,
  failures,
  deadLetters,
  streams,
  stream,
  takeOver,
  delayed,
  outbox,
  message,
  emulator,
  emulatorMessages,
  emulatorTasks,
  emulatorDocuments,
];
