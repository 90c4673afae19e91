/** The buttons that say that the errors with one cause need no repair, or take that back. */
import { refreshReads } from '../api/cached-read';
import { change } from '../api/client';
import { permits } from '../api/session';
import { type Cause, isMarked } from '../lib/cluster/causes';
import { Button } from './button';
import { perform } from './notice';

const RESULTS: Record<Cause['mark'], string> = {
  dismissed: 'Dismissed. The next such error brings it back.',
  expected: 'Marked as expected. The Errors page still has it.',
  none: 'The Overview page shows this cause again.',
};

export function MarkButtons({ cause }: { cause: Cause }) {
  if (!permits('operator', cause.workflow)) return null;
  if (isMarked(cause)) return <Button onClick={() => setMark(cause, 'none')}>Remove mark</Button>;
  // The next attempt would bring it back.
  if (cause.retrying) return null;
  return (
    <>
      <Button class="quiet" onClick={() => setMark(cause, 'dismissed')}>
        Dismiss
      </Button>
      <Button class="quiet" onClick={() => setMark(cause, 'expected')}>
        Mark as expected
      </Button>
    </>
  );
}

function setMark(cause: Cause, mark: Cause['mark']) {
  const params = { name: cause.workflow, cause: cause.cause };
  perform(
    'mark the cause',
    () => change('put', '/workflows/{name}/causes/{cause}', params, { mark }),
    () => RESULTS[mark],
    { label: 'Revert', run: () => setMark({ ...cause, mark }, cause.mark) },
  ).finally(refreshReads);
}
