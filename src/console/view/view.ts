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

/**
 * The project and database, shown above each page so that nobody mistakes production for a test.
 */
export type DataLocation = {
  readonly kind: 'emulator' | 'project';
  readonly project: string;
  readonly database: string;
  readonly prefix: string;
  /** The database's term for one record that a page reads. */
  readonly unit: 'document' | 'row';
};

/** The services that pages and actions work with. */
export type Connection = {
  readonly place: DataLocation;
  readonly operator: Operator;
  readonly runtime: OpenRuntime;
  readonly pubsub: PubSub;
  readonly publisher: Publisher;
  /**
   * Operations on delayed messages. `queueMismatch` checks, before a reschedule, that the console
   * knows which queue to use and which service the new task must call.
   */
  readonly delays: CheckedDelays & Pick<DelayCommands, 'stoppedQueueOf'>;
  readonly system: System;
  readonly log: Log;
  readonly settings: Settings;
  readonly environment: Environment;
  /** The `database` option of `consoleHandler`. */
  readonly database: Database<unknown> | undefined;
  /** Set if the console runs in the emulator's process. */
  readonly emulator: Emulator | undefined;
};

/**
 * What a page or action gets for one request: the connection, its queries and the user's rights.
 */
export type View = Connection & {
  /** The console's mount path, with a trailing slash. */
  readonly mount: string;
  /**
   * Runs a database query by name: `await view.read('stream', consumer, stream)`. The query's reads
   * are added to the page's cost.
   */
  readonly read: PageReader;
  /** Whether a page may offer to show payloads. */
  readonly showsPayloads: boolean;
  /**
   * Reads the body of a stored message or a handler's result. Only the read-only actions
   * (`Section.looks`) call this method.
   * @throws Error if the console is set to hide payloads
   */
  readBody(body: string): Promise<Body | undefined>;
  /**
   * Applies the user's `redact` function to an error's message and stack. That function receives
   * them in the same form as a handler's result.
   */
  redactError(failure: ErrorDetails): ErrorDetails;
  /** The fields of the form that was just refused, if it had one of these actions. */
  typed(...actions: readonly string[]): Readonly<Record<string, string>> | undefined;
  /** Whether the viewer may run an action. Pages omit the buttons of forbidden actions. */
  may(action: string): boolean;
};

/** The database reads that a page has made. */
export type Cost = {
  readonly documents: number;
  /** Whether a list is empty only because its index is missing. */
  readonly lacksIndex: boolean;
};

export type Page = (view: View, query: URLSearchParams) => Promise<Html>;

/**
 * The result of an action. It is shown once, below the page's heading, and logged with the user's name.
 */
export type ActionResult = {
  /**
   * `nothing`: the action was already done, or had nothing to do. `refused`: nothing was changed,
   * and `text` says why. `question`: the action needs a confirmation (see `confirm.ts`), which is
   * shown instead of the page and is not logged.
   */
  readonly kind: 'done' | 'nothing' | 'refused' | 'question';
  readonly text: string | Html;
  /** Set if `text` is a whole page with its own heading, which replaces the requested page. */
  readonly isPage?: true;
  /** The page that shows the action's progress. Without it, the form's own page shows `text`. */
  readonly location?: string;
  /** Fields for the log: ids, numbers and states, but never a payload or a user's attribute. */
  readonly about?: Readonly<Record<string, unknown>>;
};

/**
 * Handles a posted form. The action must check that its record has not changed since the page was
 * rendered.
 */
export type Action = (view: View, form: URLSearchParams) => Promise<ActionResult>;

/** A count beside a menu entry. `what` names the counted items. */
export type Badge = {
  readonly count: Count | undefined;
  readonly tone: 'bad' | 'wait' | 'plain';
  readonly what: string;
};

/** A page and its actions. `sections.ts` lists all sections. */
export type Section = {
  /** The page's URL path segment; empty for the start page. */
  readonly path: string;
  readonly title: string;
  readonly page: Page;
  /** The counts beside the page's menu entry. A count of 0 is hidden. */
  readonly badge?: (badges: Badges) => Badge | readonly Badge[];
  /**
   * The actions by name, such as `fifo.skip`. A form on any page runs an action by posting the name
   * in the field `action` to that page's own URL.
   */
  readonly actions?: Readonly<Record<string, Action>>;
  /** Read-only actions, which reveal data that is hidden until a click. Read access is enough. */
  readonly looks?: Readonly<Record<string, Action>>;
  /**
   * The path of the menu page that leads to this page. If absent, this page has its own menu entry.
   */
  readonly under?: string;
  /** The page exists only if the console runs in the emulator's process. */
  readonly needsEmulator?: true;
};
