/** Repeats something for as long as it is needed. */
import { useEffect } from 'preact/hooks';

/** Calls `action` at this interval while `isOn` holds, unless the tab is hidden. */
export function useInterval(isOn: boolean, ms: number, action: () => void) {
  useEffect(() => {
    if (!isOn) return;
    const timer = setInterval(() => document.hidden || action(), ms);
    return () => clearInterval(timer);
  }, [isOn]);
}
