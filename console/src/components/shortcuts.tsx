/** Keyboard shortcuts, and the dialog that lists them. */

import { signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { useLocation } from 'preact-iso/router';
import { permits } from '../api/session';
import { href } from '../lib/links/base-path';
import { startHref } from '../lib/links/start-link';
import { menuPages } from '../pages/menu';
import { Button } from './button';
import { Checkbox } from './fields';
import { preference } from './preference';

/** How long `g` waits for the letter of a page. */
const SEQUENCE_MS = 1_200;
/** Single keys can conflict with voice control, so they can be disabled. */
const setting = preference('keys', 'on');
export const isHelpOpen = signal(false);

function isTyping(target: EventTarget | null): boolean {
  return (
    target instanceof HTMLElement &&
    target.closest('input:not([type=checkbox]), textarea, select, dialog') !== null
  );
}

export function Shortcuts() {
  const { route } = useLocation();
  useEffect(() => {
    let lastG = 0;
    const press = (event: KeyboardEvent) => {
      const { key, ctrlKey, metaKey, altKey, target } = event;
      if (ctrlKey || metaKey || altKey || isTyping(target) || setting.value !== 'on') return;
      const page = Date.now() - lastG < SEQUENCE_MS && menuPages().find((page) => page.key === key);
      lastG = 0;
      if (page) route(href(page.path));
      else if (key === 'g') lastG = Date.now();
      else if (key === 'j') moveFocus(1);
      else if (key === 'k') moveFocus(-1);
      else if (key === 'n' && permits('operator')) route(startHref());
      else if (key === '?') isHelpOpen.value = true;
      else if (key === '/') document.querySelector<HTMLElement>('#find')?.focus();
      else if (!pressControl(key)) return;
      event.preventDefault();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, [route]);
  return isHelpOpen.value ? <Help /> : null;
}

/** Clicks the control that has this key: that for all selected rows, or else that of the row with the focus. Returns whether there is one. */
function pressControl(key: string): boolean {
  const selector = `[aria-keyshortcuts="${CSS.escape(key)}"]`;
  const control =
    document.querySelector<HTMLElement>(`[data-selection] ${selector}`) ??
    document.activeElement?.closest('article')?.querySelector<HTMLElement>(selector);
  control?.click();
  return !!control;
}

/** Focuses the next or the previous row. If the page is still loading, it focuses the first one later. */
function moveFocus(by: 1 | -1) {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const focused = document.activeElement;
  const current = rows.indexOf(
    (focused?.closest('article')?.querySelector('[data-row]') ?? focused) as HTMLElement,
  );
  const row = rows[current < 0 ? 0 : Math.min(rows.length - 1, Math.max(0, current + by))];
  if (row) row.focus();
  else if (document.querySelector('main .loading')) focusFirstRow();
}

/** Focuses the first row when it appears, unless the user presses a key or clicks before. */
function focusFirstRow() {
  const done = new AbortController();
  const observer = new MutationObserver(() => {
    const row = document.querySelector<HTMLElement>('main [data-row]');
    if (!row) return;
    done.abort();
    row.focus();
  });
  done.signal.addEventListener('abort', () => observer.disconnect());
  for (const type of ['keydown', 'pointerdown'])
    addEventListener(type, () => done.abort(), { capture: true, signal: done.signal });
  observer.observe(document.body, { childList: true, subtree: true });
}

function Help() {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  const close = () => {
    isHelpOpen.value = false;
  };
  return (
    <dialog ref={dialog} onClose={close} aria-labelledby="shortcuts">
      <h2 id="shortcuts">Keyboard shortcuts</h2>
      <dl class="keys">
        <Shortcut keys={['/']} action="Find a run" />
        <Shortcut keys={['j', 'k']} action="Next or previous row" />
        <Shortcut keys={['Enter']} action="Open the selected row" />
        <Shortcut keys={['Esc']} action="Close the panel of a step" />
        <Shortcut keys={['x']} action="Select a run or an approval" />
        <Shortcut keys={['a']} action="Approve or answer" />
        <Shortcut keys={['r']} action="Reject" />
        <Shortcut keys={['f']} action="Answer with a failure" />
        <Shortcut keys={['n']} action="Start a run" />
        {menuPages().map((page) => (
          <Shortcut key={page.key} keys={['g', page.key]} action={`Go to ${page.name}`} />
        ))}
        <Shortcut keys={['?']} action="Show keyboard shortcuts" />
      </dl>
      <Checkbox
        label="Enable single-key shortcuts"
        isChecked={setting.value === 'on'}
        onToggle={(isOn) => (setting.value = isOn ? 'on' : 'off')}
      />
      <div class="buttons">
        <Button onClick={() => dialog.current?.close()}>Close</Button>
      </div>
    </dialog>
  );
}

function Shortcut({ keys, action }: { keys: string[]; action: string }) {
  return (
    <div>
      <dt>
        {keys.map((key) => (
          <kbd key={key}>{key}</kbd>
        ))}
      </dt>
      <dd>{action}</dd>
    </div>
  );
}
