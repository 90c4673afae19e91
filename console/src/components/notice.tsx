/** Notices about what an action did. Errors stay until the user dismisses them. */

import { signal } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Button } from './button';

/** An action that a notice offers, such as the opposite of the last one. */
interface FollowUp {
  label: string;
  run: () => void;
}

interface Notice {
  id: number;
  text: string;
  isError: boolean;
  followUp?: FollowUp | undefined;
}

const SHOWN_FOR_MS = 9_000;
const SHOWN_MAX = 4;

const notices = signal<Notice[]>([]);
let lastId = 0;
/** A dialog covers the page, so it shows the notices with larger IDs itself. */
const dialogOpenedAfter = signal(Number.POSITIVE_INFINITY);

const isInDialog = ({ id }: Notice) => id > dialogOpenedAfter.value;

function show(text: string, isError: boolean, followUp?: FollowUp) {
  const id = ++lastId;
  notices.value = [...notices.value, { id, text, isError, followUp }].slice(-SHOWN_MAX);
  if (!isError) setTimeout(() => dismiss(id), SHOWN_FOR_MS);
}

export function notify(text: string) {
  show(text, false);
}

export function notifyOfError(text: string) {
  show(text, true);
}

/** The user has seen them, and tries again or gives up. */
export function dismissDialogErrors() {
  notices.value = notices.value.filter((notice) => !(notice.isError && isInDialog(notice)));
}

function dismiss(id: number) {
  notices.value = notices.value.filter((notice) => notice.id !== id);
}

/** Runs an action and shows a notice about its result. `task` completes the sentence `Could not …`. Returns whether it succeeded. */
export async function perform<T>(
  task: string,
  action: () => Promise<T>,
  successText: (result: T) => string,
  followUp?: FollowUp,
): Promise<boolean> {
  try {
    show(successText(await action()), false, followUp);
    return true;
  } catch (error) {
    show(`Could not ${task}: ${(error as Error).message}`, true);
    return false;
  }
}

export function Notices() {
  return (
    <div class="notices" role="status">
      {notices.value
        .filter((notice) => !isInDialog(notice))
        .map(({ id, text, isError, followUp }) => (
          <p key={id} class={isError ? 'notice failed' : 'notice'}>
            <span>{text}</span>
            {followUp && (
              <Button
                class="quiet"
                onClick={() => {
                  dismiss(id);
                  followUp.run();
                }}
              >
                {followUp.label}
              </Button>
            )}
            <Button class="quiet" aria-label="Dismiss" onClick={() => dismiss(id)}>
              ×
            </Button>
          </p>
        ))}
    </div>
  );
}

/** The notices since the dialog around it has opened. Those that are left when it goes away move to the page. */
export function DialogNotices() {
  useLayoutEffect(() => {
    dialogOpenedAfter.value = lastId;
    return () => {
      dialogOpenedAfter.value = Number.POSITIVE_INFINITY;
    };
  }, []);
  return (
    <div role="status">
      {notices.value
        .filter(isInDialog)
        .map(({ id, text, isError }) =>
          isError ? <FormError key={id} text={text} /> : <p key={id}>{text}</p>,
        )}
    </div>
  );
}

/** Why a form was not accepted. It stands above the buttons, and scrolls into view. */
export function FormError({ text }: { text: string }) {
  const error = useRef<HTMLParagraphElement>(null);
  useLayoutEffect(() => error.current?.scrollIntoView({ block: 'nearest' }), []);
  return (
    <p ref={error} class="error" role="alert">
      {text}
    </p>
  );
}
