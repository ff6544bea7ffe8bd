export * from '../../shared/diagnosis/sources.ts';
