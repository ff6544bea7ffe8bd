import type { DemoDatabase } from './database.ts';

/** The database that the variables of the deployables name. Only its client is loaded. */
export async function demoDatabase(
  env: Readonly<Record<string, string | undefined>>,
): Promise<DemoDatabase> {
  if (env.STORE === 'postgres')
    return (await import('./postgres.ts')).demoPostgres(env.DATABASE_URL ?? '');
  return (await import('./firestore.ts')).demoFirestore(env.GOOGLE_CLOUD_PROJECT ?? '');
}
