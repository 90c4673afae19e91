import { beforeEach, expect, test } from 'vitest';
import {
  authorization,
  currentToken,
  endIfRefused,
  type Grant,
  needsSignIn,
  permits,
  type Session,
  seesPayloads,
  sessionState,
} from './session';

const session: Session = {
  token: 'hs_1',
  key: 'ada',
  role: 'admin',
  payloads: true,
  person: null,
  display_name: null,
  grants: [{ role: 'admin', workflows: [], payloads: true }],
};

beforeEach(() => {
  sessionState.value = { required: true, session, decoder: null };
});

test('the user signs in again after the key was revoked', () => {
  expect(authorization(currentToken())).toEqual({ 'holdfast-session': 'hs_1' });
  endIfRefused('HF4006', 'hs_1'); // The role does not permit a request. The session goes on.
  expect(needsSignIn.value).toBe(false);
  endIfRefused('HF4005', 'hs_1', 'the API key ada was revoked');
  expect(needsSignIn.value).toBe(true);
  expect(sessionState.value.ended).toBe('the API key ada was revoked');
  expect(authorization(currentToken())).toEqual({});
});

test('a viewer may change nothing, and an operator not the cluster', () => {
  const permitted = (current: Session | null) => {
    sessionState.value = { required: false, session: current, decoder: null };
    return [permits('operator'), permits('admin')];
  };
  expect(permitted({ ...session, role: 'viewer' })).toEqual([false, false]);
  expect(permitted({ ...session, role: 'operator' })).toEqual([true, false]);
  expect(permitted(session)).toEqual([true, true]);
  expect(permitted(null)).toEqual([true, true]);
});

test('a late refusal does not end the next session', () => {
  endIfRefused('HF4001', 'hs_0');
  expect(needsSignIn.value).toBe(false);
});

test('an open page asks for a key once the cluster has one', () => {
  sessionState.value = { required: false, session: null, decoder: null };
  expect(needsSignIn.value).toBe(false);
  endIfRefused('HF4001', undefined);
  expect(needsSignIn.value).toBe(true);
});

test('a person has the strongest role that names a workflow', () => {
  const grants: Grant[] = [
    { role: 'operator', workflows: ['order'], payloads: true },
    { role: 'viewer', workflows: [], payloads: false },
  ];
  sessionState.value = { ...sessionState.value, session: { ...session, role: 'operator', grants } };
  expect([permits('operator', 'order'), seesPayloads('order')]).toEqual([true, true]);
  expect([permits('operator', 'refund'), seesPayloads('refund')]).toEqual([false, false]);
  expect([permits('operator'), permits('admin')]).toEqual([true, false]);
});
