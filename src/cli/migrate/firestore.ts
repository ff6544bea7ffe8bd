import { emulationOf } from '../../runtime/config/emulation.ts';
import { readSettings } from '../../runtime/config/settings.ts';
import { cloudAdmin } from '../../shared/backends/google/admin.ts';
import {
  missingDatabaseText,
  otherDatabaseAdvice,
} from '../../shared/backends/google/decide-firestore-setup.ts';
import { type FirestoreAdmin, groupsToList } from '../../shared/backends/google/firestore-admin.ts';
import { codeOf, grpcCode } from '../../shared/backends/google/grpc.ts';
import { errorCodeOf, invalid, ToolkitError, textOf } from '../../shared/core/errors.ts';
import { loginCommand } from '../../shared/core/gcloud.ts';
import { textWithGrant } from '../../shared/core/grants.ts';
import type { Environment } from '../../shared/core/options.ts';
import { printable } from '../../shared/core/printable.ts';
import { system } from '../../shared/core/time.ts';
import { UsageError } from '../command-line/failure.ts';
import { readIndexFile } from '../command-line/index-file.ts';
import type { Context, Invocation } from '../command-line/invocation.ts';
import { ownPackage } from '../command-line/package-folder.ts';
import { whereIn } from '../command-line/place.ts';
import { applyIndexFile } from './apply.ts';
import { isTransient } from './decide.ts';

const timeoutMs = 20_000;
const [unimplemented, unavailable, unauthenticated] = [12, 14, 16];

/** Applies the toolkit's indexes, index exemptions and TTL policies, or prints them. */
export async function migrateFirestore(
  { flags, dialog }: Invocation<'migrate'>,
  { environment, print }: Context,
): Promise<void> {
  for (const name of ['database-url', 'database-schema'] as const)
    if (flags[name] !== undefined)
      throw new UsageError(
        `--${name} is for Postgres; with --firestore, set FIRESTORE_DATABASE and COLLECTION_PREFIX`,
      );
  const target = targetOf(environment);
  const { projectId, database, prefix, emulator } = target;
  const file = readIndexFile(ownPackage().folder, prefix);
  if (flags.print)
    return print(
      flags.json
        ? JSON.stringify({ migrate: { prefix, definitions: file } })
        : JSON.stringify(file, null, 2),
    );

  checkTarget(target);
  dialog?.announce(whereIn(environment, undefined));
  const report = (line: string) => (flags.json ? undefined : print(printable(line)));
  report(
    `project ${projectId}${emulator ? ' (emulator)' : ''}, Firestore database ${database}${prefix && `, collection prefix ${prefix}`}`,
  );
  const emulators = emulator ? { firestore: emulator } : {};
  const admin = cloudAdmin({ projectId, database, emulators, timeoutMs }).firestore;
  const collections = [...file.indexes, ...file.fieldOverrides].map(
    (entry) => entry.collectionGroup,
  );
  const groups = groupsToList(collections, prefix, emulator !== undefined);
  try {
    await checkDatabase(admin, database);
    const changed = await applyIndexFile(file, { admin, groups, system, report });
    report(
      `the database ${changed.length > 0 ? 'was updated' : 'is up to date'}: all indexes, index exemptions and TTL policies are ready`,
    );
    if (flags.json) print(JSON.stringify({ migrate: { projectId, database, prefix, changed } }));
  } catch (error) {
    throw errorCodeOf(error) ? error : explained(error, target);
  }
}

type Target = ReturnType<typeof targetOf>;

function targetOf(environment: Environment) {
  const { GOOGLE_CLOUD_PROJECT, FIRESTORE_DATABASE, COLLECTION_PREFIX } = environment;
  const settings = readSettings('doctor', {
    GOOGLE_CLOUD_PROJECT,
    FIRESTORE_DATABASE,
    COLLECTION_PREFIX,
  });
  const { emulators } = emulationOf(environment, false);
  return {
    projectId: settings.GOOGLE_CLOUD_PROJECT,
    database: settings.FIRESTORE_DATABASE,
    prefix: settings.COLLECTION_PREFIX,
    emulator: emulators.firestore,
    hasPubsubEmulator: emulators.pubsub !== undefined,
  };
}

function checkTarget({ projectId, database, emulator, hasPubsubEmulator }: Target): void {
  if (projectId === '')
    throw invalid('GOOGLE_CLOUD_PROJECT is not set; migrate --firestore needs it');
  for (const [name, id] of Object.entries({
    GOOGLE_CLOUD_PROJECT: projectId,
    FIRESTORE_DATABASE: database,
  }))
    if (/[\s/?#]/.test(id))
      throw invalid(`${name} is ${JSON.stringify(id)}; it must be an id without spaces, /, ? or #`);
  if (hasPubsubEmulator && !emulator)
    throw invalid(
      'Pub/Sub is an emulator and Firestore is not: set FIRESTORE_EMULATOR_HOST, or unset PUBSUB_EMULATOR_HOST',
    );
}

async function checkDatabase(admin: FirestoreAdmin, database: string): Promise<void> {
  const found = await admin.database().catch((error: unknown) => {
    // Ignore denials and quota errors: the changes do not need this call's permission, and they
    // have their own retries.
    const code = codeOf(error);
    if (code === grpcCode.permissionDenied || code === grpcCode.resourceExhausted) return undefined;
    throw error;
  });
  if (found?.type === 'DATASTORE_MODE')
    throw invalid(`the database ${database} is in Datastore mode; ${otherDatabaseAdvice}`);
  if (found?.databaseEdition === 'ENTERPRISE')
    throw invalid(`the database ${database} uses Enterprise edition; ${otherDatabaseAdvice}`);
}

function explained(error: unknown, { projectId, database, emulator }: Target): ToolkitError {
  const [code, text] = [codeOf(error), textOf(error)];
  const failure = (message: string) => new ToolkitError('STORE_UNAVAILABLE', message, error);
  if (code === grpcCode.notFound)
    return new ToolkitError('NOT_FOUND', missingDatabaseText(projectId, database), error);
  if (code === unauthenticated || /default credentials|invalid_grant/.test(text))
    return invalid(`no valid credentials for Google Cloud: run ${loginCommand} (${text})`);
  if (emulator && (code === unimplemented || code === unavailable))
    return failure(
      `no admin API responds at FIRESTORE_EMULATOR_HOST=${emulator} (${text}); start the toolkit's emulator there. Google's emulator needs no indexes`,
    );
  if (isTransient(code)) return failure(`Firestore: ${text}; run the command again to continue`);
  return failure(`Firestore: ${textWithGrant(error, 'datastore.indexAdmin', projectId)}`);
}
