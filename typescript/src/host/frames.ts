// Turns frames into bytes, and bytes into frames.

import { parse } from "../values/parse.ts";
import type { Frame } from "./protocol.ts";

const LENGTH_BYTES = 4;
/** A longer first frame is the text of another program. */
const FIRST_FRAME_BYTES_MAX = 1000;

export function bytesOf(frames: string[]): Buffer {
  const bytes = Buffer.allocUnsafe(frames.reduce((sum, json) => sum + LENGTH_BYTES + Buffer.byteLength(json), 0));
  let end = 0;
  for (const json of frames) {
    const length = bytes.write(json, end + LENGTH_BYTES);
    bytes.writeUInt32BE(length, end);
    end += LENGTH_BYTES + length;
  }
  return bytes;
}

export class FrameReader {
  #unread: Buffer[] = [];
  #unreadBytes = 0;
  /** The bytes that complete the next frame, or its length. */
  #neededBytes = LENGTH_BYTES;
  #isFirst = true;

  /** Returns the frames that these bytes complete. It throws if they are no frames. */
  read(part: Buffer): Frame[] {
    this.#unread.push(part);
    this.#unreadBytes += part.length;
    if (this.#unreadBytes < this.#neededBytes) return [];
    return this.#takeFrames(this.#unread.length === 1 ? part : Buffer.concat(this.#unread));
  }

  #takeFrames(bytes: Buffer): Frame[] {
    const frames: Frame[] = [];
    let begin = 0;
    for (;;) {
      const left = bytes.length - begin;
      this.#neededBytes = LENGTH_BYTES + (left < LENGTH_BYTES ? 0 : bytes.readUInt32BE(begin));
      if (this.#isFirst && this.#neededBytes > FIRST_FRAME_BYTES_MAX) throw new Error("this is no greeting");
      if (left < this.#neededBytes) break;
      frames.push(frameOf(bytes.toString("utf8", begin + LENGTH_BYTES, begin + this.#neededBytes)));
      this.#isFirst = false;
      begin += this.#neededBytes;
    }
    this.#unreadBytes = bytes.length - begin;
    this.#unread = this.#unreadBytes > 0 ? [bytes.subarray(begin)] : [];
    return frames;
  }
}

function frameOf(json: string): Frame {
  const frame: Frame = JSON.parse(json);
  // The descriptions of runs and schedules embed payloads and attributes, whose numbers must not be rounded.
  return typeof frame.answer === "object" && frame.answer !== null ? (parse(json).value as Frame) : frame;
}
