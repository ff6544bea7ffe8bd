import { mockedFiles, testMockedFiles } from './suite.ts';

testMockedFiles(mockedFiles.changes);
