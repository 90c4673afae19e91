/** Payloads that are not JSON. The API returns them as `{"$base64": "…"}`. */

function base64Of(value: unknown): string | null {
  const text = (value as { $base64?: unknown } | null)?.$base64;
  return typeof text === 'string' ? text : null;
}

/** The number of bytes. `null` if the payload is JSON. */
export function sizeOf(value: unknown): number | null {
  const text = base64Of(value);
  return text === null ? null : Math.floor((text.replace(/=+$/, '').length * 3) / 4);
}

/** What the codec of an SDK has made, in base64. The SDK puts a zero byte before it. `null` for other payloads. */
export function encodedPart(value: unknown): string | null {
  try {
    const bytes = atob(base64Of(value) ?? '');
    return bytes.startsWith('\0') ? btoa(bytes.slice(1)) : null;
  } catch {
    return null; // The user's own JSON only looks like one.
  }
}
