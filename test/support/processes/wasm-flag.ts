/** A flag of Node. In a short program, optimizing PGlite's WebAssembly costs more than it saves. */
export const unoptimizedWasm = '--liftoff-only';
