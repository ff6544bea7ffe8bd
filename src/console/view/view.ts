import type { PubSub } from '@google-cloud/pubsub';
import type { Emulator } from '../../emulator/server.ts';
import type { Operator } from '../../operator/operator.ts';
import type { Badges } from '../../operator/reports/badges.ts';
import type { Body } from '../../operator/reports/body.ts';
import type { Settings } from '../../runtime/config/settings.ts';
import type { DelayCommands } from '../../runtime/delays/delays.ts';
import type { OpenRuntime } from '../../runtime/open.ts';
import type { Database } from '../../shared/backends/store/database.ts';
import type { Count } from '../../shared/backends/store/inspection.ts';
import type { Environment } from '../../shared/core/options.ts';
import type { Log, Publisher, System } from '../../shared/core/ports.ts';
import type { CheckedDelays } from '../../shared/delay/client.ts';
import type { PageReader } from '../reads/page-reports.ts';
import type { ErrorDetails } from './failure.ts';
import type { Html } from './html.ts';

/** What the bar above each page says, so that nobody takes production for a test. */
export type Place = {
  readonly kind: 'emulator' | 'project';
  readonly project: string;
  readonly database: string;
  readonly prefix: string;
  /** What the database calls the things that a page reads. */
  readonly unit: 'document' | 'row';
};

/** The services that pages and actions work with. */
export type Connection = {
  readonly place: Place;
  /** Firestore is used only because the database at DATABASE_URL was down or full. */
  readonly isFallback?: boolean;
  readonly operator: Operator;
  readonly runtime: OpenRuntime;
  readonly pubsub: PubSub;
  readonly publisher: Publisher;
  /** `queueMismatch` tells beforehand whether a reschedule knows its queue and release. */
  readonly delays: CheckedDelays & Pick<DelayCommands, 'stoppedQueueOf'>;
  readonly system: System;
  readonly log: Log;
  readonly settings: Settings;
  readonly environment: Environment;
  /** The option of that name. */
  readonly database: Database<unknown> | undefined;
  /** Where the console is a part of the emulator's process. */
  readonly emulator: Emulator | undefined;
};

/** What one request may see and do. */
export type View = Connection & {
  /** Where the console is mounted, with a slash at its end. */
  readonly mount: string;
  /**
   * A report by its name: `await view.read('stream', consumer, stream)`. Its reads are
   * added to the page's.
   */
  readonly read: PageReader;
  /** Whether a page may offer to show payloads. */
  readonly showsPayloads: boolean;
  /**
   * A stored message or result. Only a look asks for it.
   * @throws Error where payloads are never shown
   */
  readBody(body: string): Promise<Body | undefined>;
  /** The message and stack of an error after the option `redact`, which gets them as a result. */
  redactError(failure: ErrorDetails): ErrorDetails;
  /** Whether the viewer may do it: a page leaves out the buttons that would be refused. */
  may(action: string): boolean;
};

/** What was read for a page. */
export type Cost = {
  readonly documents: number;
  /** A list is empty because its index is not there. */
  readonly lacksIndex: boolean;
};

export type Page = (view: View, query: URLSearchParams) => Promise<Html>;

/**
 * What an action did. It is shown below the heading of the form's page, and logged with who did it.
 */
export type ActionResult = {
  /**
   * `nothing`: it was done before, or there is nothing to do. `refused`: it changed nothing, and
   * `text` says why. `question`: it waits for a confirmation (see `confirm.ts`), which is shown in
   * place of the page and not logged.
   */
  readonly kind: 'done' | 'nothing' | 'refused' | 'question';
  readonly text: string | Html;
  /** `text` has a heading, and is shown in place of the page. */
  readonly isPage?: true;
  /** The browser is sent to this page instead, so that a reload posts nothing. */
  readonly location?: string;
  /** For the log: ids, numbers and states; no payload and no attribute of the user's. */
  readonly about?: Readonly<Record<string, unknown>>;
};

/**
 * Called with the fields of a form. The action must check that its record has not changed since.
 */
export type Action = (view: View, form: URLSearchParams) => Promise<ActionResult>;

/** `what` says what is counted. */
export type Badge = {
  readonly count: Count | undefined;
  readonly tone: 'bad' | 'wait' | 'plain';
  readonly what: string;
};

/** A page with what can be done on it. `sections.ts` lists them all. */
export type Section = {
  /** One segment of the address; empty for the start page. */
  readonly path: string;
  readonly title: string;
  readonly page: Page;
  /** Its counts in the menu, which are left out while they are 0. */
  readonly badge?: (badges: Badges) => Badge | readonly Badge[];
  /**
   * By name, such as `fifo.skip`: a form on any page sends `action` with it, by POST and to the
   * address that it is on.
   */
  readonly actions?: Readonly<Record<string, Action>>;
  /** Those that change nothing and show what is hidden before a click. Who may read may do them. */
  readonly looks?: Readonly<Record<string, Action>>;
  /** The page of the menu from which it is reached; one without it stands in the menu itself. */
  readonly under?: string;
  /** Only there where the console runs in the emulator's process. */
  readonly needsEmulator?: true;
};
