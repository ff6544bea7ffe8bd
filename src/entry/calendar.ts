export { calendar } from '../shared/calendar.ts';
