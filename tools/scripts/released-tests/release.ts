/** The last release, and which of its tests run against the current code. Paths are the release's. */
import type { Release } from './decide-selection.ts';

export const release: Release = {
  commit: 'd9ef034b',
  // The tests with their tools, and what users have copied: the examples and the manual's commands.
  files: [
    '{test,tools,examples,docs}/**',
    'terraform/{tests,examples}/**',
    '{,terraform/**/}README.md',
    'vitest.config.ts',
  ],
  buildSetup: 'test/support/runner/build.ts',
  programs: ['postgres', 'redis-server', 'terraform', 'bash'],
  tables: {
    commands: 'src/cli/command-line/definitions.ts',
    settings: 'src/runtime/config/settings.ts',
    pullOptions: 'src/shared/backends/transports/pull.ts',
    dedupOptions: 'src/shared/dedup/options.ts',
    versionedOptions: 'src/shared/dedup/options.ts',
    delayOptions: 'src/shared/delay/options.ts',
    fifoOptions: 'src/shared/fifo/options.ts',
    outboxOptions: 'src/shared/outbox/options.ts',
  },
  modules: ['terraform', 'terraform/modules/library'],
  // Files start in this order, grouped by Vitest project, so slow ones come first.
  tests: [
    // Terraform
    'test/terraform/mocked/{root,integrations,variables,changes,modules}.*',
    { file: 'test/terraform/mocked/examples.release.test.ts', title: 'every example is valid' },
    'test/terraform/{first-apply,routes,existing-indexes}.*',
    { file: 'test/terraform/library.release.test.ts', title: 'a push service and' },
    // The examples, the manual and the installed package
    'test/examples/{databases,first-steps,handlers,low-level,programs,services,testing}.*',
    'test/journeys/cli.*',
    'test/package/{package,commands,dev}.*',
    // The CLI
    'test/cli/e2e/{delay,doctor,doctor-live-steps,emulator*,fifo,output,relay}.*',
    'test/operations/e2e/{consumer-remove,erase,pauses}.*',
    'test/failures/e2e/{dead-letters,redrive}.*',
    'test/backends/postgres/e2e/{commands,deployables}.*',
    'test/console/e2e/http-access.*',
    'test/cli/integration/*',
    'test/cli/unit/{console,delay,dev,names,plan,program}.*',
    // The deployables and routes
    'test/deployables/e2e/{appengine,dedup-settings,function*,push-unwrapped,release-function}.*',
    'test/deployables/e2e/{route,sink-token,start,start-settings}.*',
    'test/delay/e2e/{delay,handler-less}.*',
    'test/deployables/integration/*',
    'test/deployables/unit/{appengine,function-http,http-sink*,sink*}.*',
    // connect
    'test/connect/{unit,integration}/*',
    'test/behaviour/pairwise-{firestore,postgres,redis}.test.ts',
    'test/failures/integration/{dead-letters,push-retries,retries,retry-now,stored-retries}.*',
    'test/operations/integration/{erase,stats,subscription-pause}.*',
    'test/execution/integration/{controls,handler-errors,pause}.*',
    'test/backends/postgres/integration/{adapters,migration,url,views}.long.*',
    'test/runtime/integration/{forwarding,logs,runtime}.*',
    'test/runtime/unit/{config,feature-combinations,gauges,invalid-names,readiness}.*',
    'test/runtime/unit/{request-bodies,retention,settings,validation}.*',
    // The low-level entries
    'test/dedup/integration/{inbox,inbox-transaction,senders,stores,two-tier}.*',
    'test/dedup/unit/{attempts,cloud-event-key,content-conflicts,dedup,external-effects,idempotent*}.*',
    'test/dedup/unit/{key-payload,keys,senders,store-outage,tombstones,verdicts}.*',
    'test/delay/integration/{cancel-in-transaction,delivery,due-times,schedule-ids,target-topics,transactions}.*',
    'test/delay/unit/{attempts,calendar,cancel,client,handler-less,limits,newest-wins,on-message}.*',
    'test/delay/unit/{payload-limits,recurring,release,status,targets,without-queue}.*',
    'test/fifo/integration/{delivery,stream-commands,transactions}.*',
    'test/fifo/unit/{commands,fifo,missing-messages,pull,streams,verdicts,with-dedup}.*',
    'test/fifo/batch/unit/batches.*',
    'test/outbox/integration/{flush,publish-within,relay,send,sequencer,sequencer-modes,stream-topics}.*',
    'test/outbox/unit/{input-validation,ordering-keys,publishing}.*',
    'test/failures/unit/{dead-letters,redrive,retry-policy,retry-waits}.*',
    'test/backends/transports/unit/{dead-letters,pull,pull-concurrency,pull-controls,pull-extension,push*}.*',
    'test/backends/redis/integration/{clients,ioredis}.*',
    'test/core/unit/{argument-guards,id-vectors,ignored-members,message,observers,otel}.*',
    'test/core/integration/protocol-*',
    'test/{documents,express}/*/*',
    // The testing entry and the emulator
    'test/testing/{unit,e2e}/*',
    'test/testing/integration/{applications.*,memory-store.*,under-faults.long.*}',
    'test/emulator/integration/{control-api,manual-time,production-mode,strict-connect}.*',
  ],
};
