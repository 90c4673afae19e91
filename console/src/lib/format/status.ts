/** How statuses look: an icon, a label and a colour, so that no meaning rests on colour alone. */
import type { OpenStatus, Status } from '../../api/types';

export type IconName =
  'check' | 'play' | 'play-outline' | 'hourglass' | 'pause' | 'alert' | 'cross' | 'rewind' | 'retry';
/** `attention` means that a person has to act. `retrying` means that something fails, but may heal by itself. */
export type Tone = 'success' | 'active' | 'neutral' | 'attention' | 'retrying' | 'error';

export interface BadgeStyle {
  label: string;
  icon: IconName;
  tone: Tone;
}

export type Look = [IconName, Tone];

const OPEN: Record<OpenStatus, Look> = {
  quarantined: ['alert', 'attention'],
  paused: ['pause', 'attention'],
  undoing: ['rewind', 'active'],
  running: ['play', 'active'],
  ready: ['play-outline', 'active'],
  waiting: ['hourglass', 'neutral'],
  scheduled: ['hourglass', 'neutral'],
};

const ENDED: Record<Exclude<Status, OpenStatus>, Look> = {
  completed: ['check', 'success'],
  failed: ['cross', 'error'],
  cancelled: ['cross', 'neutral'],
  terminated: ['cross', 'error'],
  timed_out: ['cross', 'error'],
};

const RETRYING: Look = ['retry', 'retrying'];

export const OPEN_STATUSES = Object.keys(OPEN) as OpenStatus[];
export const ENDED_STATUSES = Object.keys(ENDED) as (keyof typeof ENDED)[];

/** Runs with these statuses continue only when a person resumes them. */
export const STUCK_STATUSES: OpenStatus[] = ['quarantined', 'paused'];

export function isEnded(status: string | undefined): status is keyof typeof ENDED {
  return status !== undefined && Object.hasOwn(ENDED, status);
}

export function isStatus(text: string | undefined): text is Status {
  return text !== undefined && (isEnded(text) || Object.hasOwn(OPEN, text));
}

/** For the API, `retrying` is an activity of a run with one of the other statuses. */
export type ShownStatus = Status | 'retrying';

export function shownStatus(run: { status: Status; retrying?: boolean }): ShownStatus {
  return run.retrying ? 'retrying' : run.status;
}

export function statusStyle(status: ShownStatus): BadgeStyle {
  const [icon, tone] = { ...OPEN, ...ENDED, retrying: RETRYING }[status];
  return { label: status.replace('_', ' '), icon, tone };
}
