/** Ends a request whose answer does not continue. A large answer may take longer, as long as parts of it arrive. */

export class SilenceTimeout {
  private readonly controller = new AbortController();
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(private readonly ms: number) {
    this.restart();
  }

  /** Is aborted when this much time has passed without a part of the answer. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  textOf(response: Response): Promise<string> {
    const parts = new TransformStream({
      transform: (part, text) => {
        this.restart();
        text.enqueue(part);
      },
    });
    return new Response(response.body?.pipeThrough(parts)).text();
  }

  stop() {
    clearTimeout(this.timer);
  }

  /** Is called for each part of the answer. */
  restart() {
    this.stop();
    this.timer = setTimeout(() => this.controller.abort(), this.ms);
  }
}
