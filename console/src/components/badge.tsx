/** Icons and badges. Icons are drawn here because few fonts have all of them, and always stand beside a label. */
import { type BadgeStyle, type IconName, type ShownStatus, statusStyle } from '../lib/format/status';

const PATHS: Record<IconName, string> = {
  check: 'M3 8.5 6.5 12 13 4.5',
  play: 'M5 3.5v9l7.5-4.5z',
  'play-outline': 'M5 3.5v9l7.5-4.5z',
  hourglass: 'M4 2.5h8M4 13.5h8M5 2.5c0 4 6 7 6 11M11 2.5c0 4-6 7-6 11',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  alert: 'M8 2.5v7M8 12.9v.1',
  cross: 'M4 4l8 8M12 4l-8 8',
  rewind: 'M11 3.5v9L3.5 8z',
  retry: 'M13 9.5A5.2 5.2 0 1 1 12.3 5M13 2v3.5H9.5',
};

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

/** Without an icon and a tone, it says that all is well. */
export function Badge({ icon = 'check', tone = 'success', label }: Partial<BadgeStyle>) {
  return (
    <span class={`badge tone-${tone}`}>
      <Icon name={icon} />
      {label}
    </span>
  );
}

export function StatusBadge({ status }: { status: ShownStatus }) {
  return <Badge {...statusStyle(status)} />;
}
