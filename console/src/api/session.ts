/**
 * The session of the user. In a cluster with API keys, requests are refused without one.
 *
 * Its token is in the memory of the page, which sends it to any node. The browser also keeps it in a cookie that scripts cannot read, so
 * that the page gets the session back after a reload: see `sign-in`.
 */
import { computed, signal } from '@preact/signals';

/** As in the API. */
export interface Session {
  token: string;
  /** The name of the API key. */
  key: string;
  role: 'viewer' | 'operator' | 'worker' | 'admin' | 'starter' | 'client';
  /** Whether the key shows payloads. */
  payloads: boolean;
}

export interface SessionState {
  /** Whether requests without a session are refused. */
  required: boolean;
  session: Session | null;
  /** Why the last session has ended. Older nodes do not say it. */
  ended?: string | null;
  /** The URL that decodes payloads. */
  decoder: string | null;
}

export const sessionState = signal<SessionState>({ required: false, session: null, decoder: null });

export const needsSignIn = computed(() => sessionState.value.required && !sessionState.value.session);

/** Whether the user may make changes that need this role. Without a session, the cluster accepts everything. */
export function permits(role: 'operator' | 'admin'): boolean {
  const { session } = sessionState.value;
  return !session || session.role === 'admin' || session.role === role;
}

/** The codes of errors after which the user has to sign in: no key, or one that is unknown, expired or revoked. */
const ENDING_CODES = ['HF4001', 'HF4003', 'HF4004', 'HF4005'];

export function currentToken(): string | undefined {
  return sessionState.peek().session?.token;
}

export function authorization(token: string | undefined): Record<string, string> {
  return token ? { authorization: `Bearer ${token}` } : {};
}

/** Ends the session if a request with this token was refused because of it. By then the page may have another session. */
export function endIfRefused(code: string | undefined, token: string | undefined, reason?: string) {
  if (!code || !ENDING_CODES.includes(code) || token !== currentToken()) return;
  // If there was no session, the reason only says how programs send a key.
  sessionState.value = { ...sessionState.peek(), required: true, session: null, ended: token && reason };
}
