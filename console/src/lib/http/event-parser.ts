/** Parses server-sent events from a text that arrives in pieces. */

export interface Message {
  type: string;
  /** The ID of this event, or of the last one that had any. */
  id: string;
  data: string;
}

export class EventParser {
  /** The begin of an event whose end has not arrived. */
  private rest = '';
  private id = '';

  /** Returns the events that end in this piece. */
  receive(piece: string): Message[] {
    const events = (this.rest + piece).split('\n\n');
    this.rest = events.pop() ?? '';
    return events.map((text) => this.parse(text)).filter(({ data }) => data);
  }

  private parse(text: string): Message {
    const message = { type: 'message', data: '' };
    for (const line of text.split('\n')) {
      const [, name, value = ''] = /^(\w+): ?(.*)$/s.exec(line) ?? [];
      if (name === 'id') this.id = value;
      else if (name === 'event') message.type = value;
      else if (name === 'data') message.data += message.data ? `\n${value}` : value;
    }
    return { ...message, id: this.id };
  }
}
