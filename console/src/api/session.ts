/**
 * The session of the user. In a cluster with API keys, requests are refused without one.
 *
 * Its token is in the memory of the page, which sends it to any node. The browser also keeps it in a cookie that scripts cannot read, so
 * that the page gets the session back after a reload: see `sign-in`.
 */
import { computed, signal } from '@preact/signals';

/** A role for some workflows, or for all if it names none. */
export interface Grant {
  role: 'viewer' | 'operator' | 'worker' | 'admin' | 'starter' | 'client';
  workflows: string[];
  payloads: boolean;
}

/** As in the API. */
export interface Session extends Omit<Grant, 'workflows'> {
  token: string;
  /** The name of the API key, or the name under which the cluster records the person. */
  key: string;
  /** The person whom the provider has verified. */
  person: string | null;
  display_name: string | null;
  /** The strongest one comes first. */
  grants: Grant[];
}

/** The provider of OpenID Connect. */
export interface Provider {
  label: string;
  /** Where a sign-in begins. */
  url: string;
  /** What an admin has to fix. */
  problem: string | null;
}

export interface SessionState {
  /** Whether requests without a session are refused. */
  required: boolean;
  session: Session | null;
  /** Why the last session has ended, or why a sign-in has failed. */
  ended?: string | null;
  /** The URL that decodes payloads. */
  decoder: string | null;
  provider?: Provider | null;
}

export const sessionState = signal<SessionState>({ required: false, session: null, decoder: null });

export const needsSignIn = computed(() => sessionState.value.required && !sessionState.value.session);

/**
 * Whether the user may make changes that need this role: to this workflow, or else to any. Without a session, the cluster accepts
 * everything.
 */
export function permits(role: 'operator' | 'admin', workflow?: string): boolean {
  const { session } = sessionState.value;
  if (!session) return true;
  const granted = grantFor(session, workflow)?.role;
  return granted === 'admin' || granted === role;
}

export function seesPayloads(workflow: string): boolean {
  const { session } = sessionState.value;
  return !session || !!grantFor(session, workflow)?.payloads;
}

function grantFor(session: Session, workflow: string | undefined): Omit<Grant, 'workflows'> | undefined {
  if (!workflow) return session;
  return session.grants.find(({ workflows }) => !workflows.length || workflows.includes(workflow));
}

/** The codes of errors after which the user has to sign in: no key, or one that is unknown, expired or revoked. */
const ENDING_CODES = ['HF4001', 'HF4003', 'HF4004', 'HF4005'];

export function currentToken(): string | undefined {
  return sessionState.peek().session?.token;
}

export function authorization(token: string | undefined): Record<string, string> {
  // A proxy may need `Authorization` for itself.
  return token ? { 'holdfast-session': token } : {};
}

/** Ends the session if a request with this token was refused because of it. By then the page may have another session. */
export function endIfRefused(code: string | undefined, token: string | undefined, reason?: string) {
  if (!code || !ENDING_CODES.includes(code) || token !== currentToken()) return;
  // If there was no session, the reason only says how programs send a key.
  sessionState.value = { ...sessionState.peek(), required: true, session: null, ended: token && reason };
}
