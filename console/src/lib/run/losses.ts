/** Words for what runs keep as dead letters, or have dropped. */
import { joined, plural } from '../format/text';

/** `2 dead letters · 1 loss`. Empty without any. */
export function lossesText({ dead_letters, dropped }: { dead_letters: number; dropped: number }): string {
  return joined([
    dead_letters > 0 && plural(dead_letters, 'dead letter'),
    dropped > 0 && plural(dropped, 'loss', 'losses'),
  ]);
}
