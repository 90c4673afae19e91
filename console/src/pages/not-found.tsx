/** The page for an address that does not exist. */
import { PageHeader } from '../components/page-header';
import { href } from '../lib/links/base-path';

export function NotFoundPage() {
  return (
    <PageHeader title="Page not found">
      There is nothing at this address. Go to the <a href={href('/')}>overview</a>.
    </PageHeader>
  );
}
