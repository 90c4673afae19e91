/** Who is signed in and with which roles, and the button to sign out. */
import { type Grant, sessionState } from '../api/session';
import { signOut } from '../api/sign-in';
import { listOf } from '../lib/format/text';
import { Button } from './button';
import { Message } from './message';
import { perform } from './notice';

export function Account() {
  const { session, provider } = sessionState.value;
  if (!session) return null;
  const { key, grants } = session;
  const person = session.display_name ?? session.person;
  const result = person && provider ? `Signed out of Holdfast, but not of ${provider.label}.` : 'Signed out.';
  return (
    <p class="account">
      <strong>{person ?? `Key ${key}`}</strong> <span class="faint">{grants.map(grantText).join(', ')}</span>{' '}
      <Button
        class="quiet"
        aria-label={`Sign out ${person ?? key}`}
        onClick={() => perform('sign out', signOut, () => result)}
      >
        Sign out
      </Button>
    </p>
  );
}

function grantText({ role, workflows }: Grant): string {
  return workflows.length ? `${role} of ${listOf(workflows)}` : role;
}

/** Says why the configured sign-in does not work, or does not protect the cluster. */
export function ProviderProblem() {
  const problem = sessionState.value.provider?.problem;
  if (!problem) return null;
  return (
    <p class="warning">
      <span>
        <Message text={problem} />
      </span>
    </p>
  );
}
