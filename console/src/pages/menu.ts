/** The pages in the menu, in its order. */
import { permits } from '../api/session';

export interface Page {
  name: string;
  path: string;
  /** Opens the page after `g`. */
  key: string;
  needsAdmin?: boolean;
}

const PAGES: Page[] = [
  { name: 'Overview', path: '/', key: 'o' },
  { name: 'Runs', path: '/runs', key: 'r' },
  { name: 'Inbox', path: '/waits', key: 'w' },
  { name: 'Errors', path: '/errors', key: 'e' },
  { name: 'Workers', path: '/workers', key: 'k' },
  { name: 'Limits', path: '/limits', key: 'l' },
  { name: 'Schedules', path: '/schedules', key: 's' },
  { name: 'Upcoming', path: '/upcoming', key: 'u' },
  { name: 'Workflows', path: '/workflows', key: 'f' },
  { name: 'Cluster', path: '/cluster', key: 'c' },
  { name: 'Backups', path: '/cluster/backups', key: 'b' },
  { name: 'Audit log', path: '/cluster/audit', key: 'a', needsAdmin: true },
];

/** The pages that the user may open. */
export function menuPages(): Page[] {
  return PAGES.filter(({ needsAdmin }) => !needsAdmin || permits('admin'));
}

/** The page of the menu that a path belongs to. Those below another one come after it. */
export function menuPageOf(path: string): Page | undefined {
  return PAGES.findLast((page) => path === page.path || path.startsWith(`${page.path}/`));
}
