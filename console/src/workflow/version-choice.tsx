/** Lets the user choose one of several versions. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';

/** Returns the chosen version, which is the first one until then, and the field. A single version needs none. */
export function useVersionChoice(
  label: string,
  versions: { version: number }[],
): [number, ComponentChildren] {
  const [chosen, choose] = useState(0);
  const numbers = versions.map(({ version }) => version);
  const version = numbers.includes(chosen) ? chosen : (numbers[0] ?? 0);
  const field = numbers.length > 1 && (
    <label>
      {label}{' '}
      <select value={version} onChange={(event) => choose(Number(event.currentTarget.value))}>
        {numbers.map((number) => (
          <option key={number} value={number}>
            v{number}
          </option>
        ))}
      </select>
    </label>
  );
  return [version, field];
}
