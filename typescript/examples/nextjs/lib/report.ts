// A workflow that writes a report, and shows its progress.

import { Fail, step, stream, workflow } from "holdfast";

const CHAPTERS = ["Sales", "Costs", "Outlook"];
const PAGES = 5;

/** Each piece says how far a chapter is, so a step that begins again simply replaces what the page shows. */
export type Progress = { chapter: string; percent: number };

export const progress = stream<Progress>("progress");

export const writeChapter = step("write-chapter", async (chapter: string, attempt) => {
  for (let page = 0; page < PAGES; page++) {
    await attempt.emit(progress, { chapter, percent: (100 * page) / PAGES });
    await attempt.sleep(Number(process.env.PAGE_DELAY_MS ?? 500)); // stands for the real work
  }
  await attempt.emit(progress, { chapter, percent: 100 });
  return PAGES;
});

export const report = workflow("report", async (cx, year: number) => {
  if (year < 2000) throw new Fail("NO_DATA", `there is no data for ${year}`);
  let pages = 0;
  for (const chapter of CHAPTERS) pages += await cx.step(writeChapter, chapter);
  return `The report for ${year} has ${pages} pages.`;
});
