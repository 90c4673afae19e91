/** What the records of the audit log are about. */
import type { AuditRecord } from '../../api/types';

/** The actions whose subject is a run that may still exist. A limit or a schedule may have the same name as a run. */
const RUN_ACTIONS = [
  'start',
  'signal',
  'answer',
  'retry',
  'complete-step',
  'fail-step',
  'restart',
  'move',
  'replace-state',
  'refuse-request',
  'cancel',
  'terminate',
  'pause',
  'resume',
];

/** The cluster replaces the ID of a deleted run with this. */
const DIGEST = /^sha256 [0-9a-f]{64}$/;

export function subjectKind({
  action,
  subject,
}: Pick<AuditRecord, 'action' | 'subject'>): 'run' | 'deleted run' | 'other' {
  if (!subject) return 'other';
  if (DIGEST.test(subject)) return 'deleted run';
  return RUN_ACTIONS.includes(action) ? 'run' : 'other';
}
