/** A text that may be long, such as an error with a stack trace. It shows its beginning, and the rest on request. */

import { useState } from 'preact/hooks';
import { Button } from './button';

const CHARACTERS_MAX = 180;

export function beginningOf(text: string): string {
  const characters = [...text];
  return characters.length > CHARACTERS_MAX ? `${characters.slice(0, CHARACTERS_MAX).join('')}…` : text;
}

export function LongText({ text }: { text: string }) {
  const [isWhole, setIsWhole] = useState(false);
  const beginning = beginningOf(text);
  if (beginning === text) return <span class="with-breaks">{text}</span>;
  return (
    <>
      {isWhole ? <span class="whole-text">{text}</span> : <span class="with-breaks">{beginning}</span>}{' '}
      <Button class="quiet" aria-expanded={isWhole} onClick={() => setIsWhole(!isWhole)}>
        {isWhole ? 'Show less' : 'Show all'}
      </Button>
    </>
  );
}
