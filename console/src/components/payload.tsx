/** A payload as a tree. It is shown as text, never as HTML, and large ones are shown in parts. */

import { useEffect, useState } from 'preact/hooks';
import { decode } from '../api/decoder';
import { sessionState } from '../api/session';
import { encodedPart, sizeOf } from '../lib/format/encoded';
import { JsonText, stringify } from '../lib/format/json';
import { plural } from '../lib/format/text';
import { Button } from './button';
import { CopyButton } from './copy-button';

const ENTRIES_MAX = 100;
const CHARACTERS_MAX = 2_000;
/** Values up to this length are on one line. */
const LINE_MAX = 90;
const OPEN_DEPTH = 2;
/** A longer list within a payload begins closed, so that the fields after it can be seen. */
const OPEN_ENTRIES_MAX = 20;

export function Payload({ value, what }: { value: unknown; what: string }) {
  const shown = useDecoded(value);
  return (
    <div class="payload">
      <CopyButton text={stringify(shown, 2)} what={what} isShort />
      <Value value={shown} depth={0} />
    </div>
  );
}

/** What a codec has encoded, once it is decoded. Other payloads stay as they are. */
export function useDecoded(value: unknown): unknown {
  const { decoder } = sessionState.value;
  const encoded = decoder && encodedPart(value);
  const [decoded, setDecoded] = useState<{ encoded: string; value: unknown }>();
  useEffect(() => {
    if (!decoder || !encoded) return;
    const show = (value: unknown) => setDecoded({ encoded, value });
    decode(decoder, encoded).then(show, (error: Error) => show(`cannot be decoded: ${error.message}`));
  }, [decoder, encoded]);
  return encoded && decoded?.encoded === encoded ? decoded.value : value;
}

function Value({ value, depth }: { value: unknown; depth: number }) {
  if (typeof value === 'string') return <Text value={value} />;
  if (value === null || typeof value !== 'object' || value instanceof JsonText) return <>{String(value)}</>;
  const bytes = sizeOf(value);
  if (bytes !== null) return <>{plural(bytes, 'byte')}, encoded</>;
  // `{"a":1}` as `{"a": 1}`.
  if (stringify(value).length <= LINE_MAX) return <>{stringify(value, 1).replace(/\n\s*/g, ' ')}</>;
  return <Tree value={value} depth={depth} />;
}

function Tree({ value, depth }: { value: object; depth: number }) {
  const [most, setMost] = useState(ENTRIES_MAX);
  const entries = Object.entries(value);
  return (
    <details
      class="json-tree"
      open={depth === 0 || (depth < OPEN_DEPTH && entries.length <= OPEN_ENTRIES_MAX)}
    >
      <summary>{plural(entries.length, Array.isArray(value) ? 'item' : 'field')}</summary>
      <ul>
        {entries.slice(0, most).map(([name, child]) => (
          <li key={name}>
            <span class="json-name">{name}</span> <Value value={child} depth={depth + 1} />
          </li>
        ))}
      </ul>
      {entries.length > most && (
        <Button class="quiet" onClick={() => setMost(most * 4)}>
          {plural(entries.length - most, 'more', 'more')}
        </Button>
      )}
    </details>
  );
}

function Text({ value }: { value: string }) {
  const [isWhole, setIsWhole] = useState(value.length <= CHARACTERS_MAX);
  return (
    <>
      {JSON.stringify(isWhole ? value : value.slice(0, CHARACTERS_MAX))}
      {!isWhole && (
        <Button class="quiet" onClick={() => setIsWhole(true)}>
          {plural(value.length - CHARACTERS_MAX, 'more character')}
        </Button>
      )}
    </>
  );
}
