/** A message of a node, as a sentence. */
import { capitalize } from '../lib/format/text';

/** Commands stand between backticks. A name such as `n2` or `ada@example.com` keeps its small letter. */
export function Message({ text }: { text: string }) {
  const sentence = /^(n\d|\S+[.@]\w)/.test(text) ? text : capitalize(text);
  return (
    <>
      {sentence.split(/`([^`]+)`/).map((part, index) => (index % 2 ? <code key={index}>{part}</code> : part))}
    </>
  );
}
