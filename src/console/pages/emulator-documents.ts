import { textOf } from '../../shared/core/errors.ts';
import { type Html, html } from '../view/html.ts';
import { form, linkTo, named, pager } from '../view/parts.ts';
import type { Action, Page, Section, View } from '../view/view.ts';
import { emulatorOf } from './emulator-time.ts';

const perPage = 50;

/**
 * Whether a path names a document. After `projects/P/databases/D/documents`, a document's path has
 * an even number of segments, and a collection's path an odd number.
 */
const isDocument = (path: string) => path.split('/').length % 2 === 1;

const page: Page = async (view, query) => {
  const { firestore } = emulatorOf(view);
  const path = query.get('path') ?? '';
  if (path === '') return html`<h1>Documents</h1>${list(view, firestore.collections())}`;
  try {
    if (isDocument(path)) return documentOf(view, path);
    const ids = Object.keys(
      firestore.collection(path, { after: query.get('after') ?? undefined, limit: perPage }),
    );
    const documents = ids.map((id) => `${path}/${id}`);
    return html`<h1>${named(relativePath(path))}</h1>${list(view, documents)}${pager('emulator-documents', query, ids.length < perPage ? undefined : ids.at(-1))}`;
  } catch (error) {
    return html`<h1>Documents</h1><p class="notice">${textOf(error)}</p>`;
  }
};

/** A path without its project and database. */
const relativePath = (path: string) => path.replace(/^.*?\/documents\//, '');

function list(view: View, paths: readonly string[]): Html {
  if (paths.length === 0) return html`<p class="hint">No documents.</p>`;
  const { project, database } = view.place;
  const own = `projects/${project}/databases/${database}/documents/`;
  return html`<ul>${paths.map((path) => html`<li>${linkTo('emulator-documents', { path }, html`<bdi class="id">${path.startsWith(own) ? relativePath(path) : path}</bdi>`)}</li>`)}</ul>`;
}

function documentOf(view: View, path: string): Html {
  const { firestore } = emulatorOf(view);
  const collections = firestore.collections(path);
  return html`
<h1>${named(relativePath(path))}</h1>
${firestore.document(path) === undefined && html`<p class="hint">This document does not exist.</p>`}
${view.showsPayloads && form({ action: 'emulator.document', label: 'Show fields', fields: { path } }, 'quiet')}
${collections.length > 0 && html`<h2>Collections</h2>${list(view, collections)}`}`;
}

/** Shows a document's fields. They may contain message payloads, so they appear only on a click. */
const showFields: Action = async (view, posted) => {
  const path = posted.get('path') ?? '';
  if (!view.showsPayloads)
    return { kind: 'refused', text: 'This console shows no payloads.', about: { path } };
  const fields = emulatorOf(view).firestore.document(path);
  if (!fields) return { kind: 'nothing', text: 'The document no longer exists.', about: { path } };
  return {
    kind: 'done',
    text: html`<pre>${JSON.stringify(fields, shown, 2)}</pre>`,
    about: { path },
  };
};

/** A `JSON.stringify` replacer that shows bigints and Buffers as text. */
function shown(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return String(value);
  // `Buffer.toJSON` runs before the replacer, so a Buffer arrives as `{ type, data }`.
  const { type, data } = Object(value) as { readonly type?: unknown; readonly data?: unknown };
  return type === 'Buffer' && Array.isArray(data)
    ? `${data.length} bytes: ${Buffer.from(data).toString('base64')}`
    : value;
}

export const emulatorDocuments: Section = {
  path: 'emulator-documents',
  title: 'Documents',
  page,
  looks: { 'emulator.document': showFields },
  under: 'emulator',
  needsEmulator: true,
};
