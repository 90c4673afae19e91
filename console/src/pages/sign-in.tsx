/** Offers the provider, or asks for an API key. It takes the place of all other pages while the cluster refuses requests. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { sessionState } from '../api/session';
import { restoreSession, signIn, signInAt } from '../api/sign-in';
import { ProviderProblem } from '../components/account';
import { Brand } from '../components/brand';
import { Button } from '../components/button';
import { TextField, textOf } from '../components/fields';
import { Message } from '../components/message';
import { useInterval } from '../components/use-interval';

const RETRY_MS = 1_000;

export function SignInPage() {
  const { provider, ended } = sessionState.value;
  const form = useRef<HTMLFormElement>(null);
  const [error, setError] = useState('');
  const [isBusy, setIsBusy] = useState(false);
  const [hasAnswer, setHasAnswer] = useState(true);
  // The user may have signed in again in another tab, and the page may not know the provider yet.
  const restore = () => restoreSession().then(setHasAnswer);
  useInterval(!hasAnswer, RETRY_MS, restore);
  useEffect(() => {
    // Nodes give the reason only once.
    if (ended) setError(ended);
  }, [ended]);
  useEffect(() => {
    document.title = 'Sign in · Holdfast';
    form.current?.querySelector<HTMLElement>('button, input')?.focus();
    restore();
  }, []);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    setIsBusy(true);
    try {
      await signIn(textOf(new FormData(event.target as HTMLFormElement), 'key'));
    } catch (error) {
      setError((error as Error).message);
    }
    setIsBusy(false);
  };
  return (
    <main class="sign-in">
      <form ref={form} onSubmit={submit}>
        <h1 class="brand">
          <Brand />
        </h1>
        <ProviderProblem />
        {error && (
          <p class="error" role="alert">
            <span>
              <Message text={error} />
            </span>
          </p>
        )}
        {provider && (
          <>
            <Button class="primary provider" onClick={() => signInAt(provider)}>
              Sign in with {provider.label}
            </Button>
            <Button class="quiet" onClick={() => signInAt(provider, { choosesAccount: true })}>
              Use another account
            </Button>
            <p class="faint or">or</p>
          </>
        )}
        <TextField
          name="key"
          label="API key"
          hint="It begins with hf_. An admin creates one with: holdfast key create"
          type="password"
          autocomplete="current-password"
          required
        />
        <div class="buttons">
          <button type="submit" class={provider ? '' : 'primary'} disabled={isBusy}>
            {isBusy ? 'Signing in…' : 'Sign in'}
          </button>
        </div>
      </form>
    </main>
  );
}
