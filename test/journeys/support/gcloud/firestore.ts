import { isDeepStrictEqual } from 'node:util';
import type { Stage } from '../../../terraform/hooks/stage.ts';
import { type Arguments, type Commands, pairsOf } from './command.ts';

const location = ['database=', 'collection-group='];
const constantOf = (word = '') => word.toUpperCase().replace('-', '_');

/**
 * The emulator has one set of index definitions for all databases, which these commands replace.
 * A later `terraform apply` replaces the set again.
 */
export function firestoreCommands({ emulator, cloud }: Stage): Commands {
  let current = { indexes: [] as object[], fields: {} as Record<string, object> };

  function deploy(changes: Partial<typeof current>) {
    if (cloud.all('google_firestore_index').length > 0)
      throw new Error('The stand-in cannot add to the indexes that Terraform has applied.');
    const { indexes, fields } = { ...current, ...changes };
    emulator.firestore.setIndexes({ indexes, fieldOverrides: Object.values(fields) });
    current = { indexes, fields };
  }

  function updateField({ name: fieldPath, required }: Arguments, settings: object) {
    const collectionGroup = required('collection-group');
    const key = `${collectionGroup}/${fieldPath}`;
    const field = { ...current.fields[key], collectionGroup, fieldPath, ...settings };
    deploy({ fields: { ...current.fields, [key]: field } });
  }

  return {
    'firestore indexes composite create': {
      flags: [...location, 'query-scope=', 'field-config='],
      run({ required, optional, repeated }) {
        const index = {
          collectionGroup: required('collection-group'),
          queryScope: constantOf(optional('query-scope') ?? 'collection'),
          fields: repeated('field-config')
            .map(pairsOf)
            .map((field) => ({ fieldPath: field['field-path'], order: constantOf(field.order) })),
        };
        if (current.indexes.some((other) => isDeepStrictEqual(other, index)))
          throw new Error('ALREADY_EXISTS: index already exists');
        deploy({ indexes: [...current.indexes, index] });
      },
    },
    'firestore fields ttls update': {
      flags: [...location, 'enable-ttl'],
      run: (args) => updateField(args, { ttl: Boolean(args.required('enable-ttl')) }),
    },
    'firestore indexes fields update': {
      flags: [...location, 'disable-indexes', 'index='],
      run(args) {
        if (args.has('index') === args.has('disable-indexes'))
          throw new Error('Pass either --index or --disable-indexes.');
        const indexes = args
          .repeated('index')
          .map((index) => ({ order: constantOf(pairsOf(index).order) }));
        updateField(args, { indexes });
      },
    },
  };
}
