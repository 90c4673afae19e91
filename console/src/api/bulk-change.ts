/**
 * One action for many runs: first a plan that a person confirms, then the changes.
 *
 * Only the runs of the plan are changed, and only in the generation that the plan has seen. No run gets a second request.
 */
import { signal } from '@preact/signals';
import { statusStyle } from '../lib/format/status';
import {
  ACTIONS,
  type BulkAction,
  type Effect,
  effectsOfRestart,
  effectsOnOpenRun,
  isSameRun,
  LeftOut,
  statusesFor,
} from '../lib/lists/bulk';
import { type Filters, queryOf, statusesOf } from '../lib/lists/filters';
import { ApiError, change, read } from './client';
import { readRuns } from './run-pages';
import type { Run, RunSummary } from './types';

export const RUNS_MAX = 10_000;
const CONCURRENT_RUNS = 6;
/** The codes of refusals that concern a single run. All others, such as that of an expired API key, concern the remaining runs as well. */
const REFUSED_BY_RUN = /^HF(2|3001|3003|4007)/;

/** Why a child gets no request of its own if its parent gets one. */
const THROUGH_PARENT: Partial<Record<BulkAction, string>> = {
  restart: 'the parent run is restarted',
  delete: 'deleted together with the parent run',
};

/** Runs about which the same can be said. */
type Groups<T> = Map<string, { about: T; runs: Set<RunSummary> }>;

function addTo<T>(groups: Groups<T>, key: string, about: T, run: RunSummary) {
  const group = groups.get(key) ?? { about, runs: new Set() };
  groups.set(key, group);
  group.runs.add(run);
}

export class BulkChange {
  /** The runs of the plan that have had no request yet. */
  readonly remaining: RunSummary[] = [];
  readonly changed: RunSummary[] = [];
  readonly effects: Groups<Effect> = new Map();
  readonly leftOut: Groups<LeftOut> = new Map();
  /** Runs whose request has failed in such a way that it may have taken effect. */
  readonly unclear: RunSummary[] = [];
  /** Whether more than `RUNS_MAX` runs match. */
  isCut = false;
  /** Ends the plan or the changes after the requests that are on their way. */
  isStopped = false;
  readonly progress = signal({ done: 0, all: 0 });

  constructor(
    readonly action: BulkAction,
    readonly filters: Filters,
    /** Without it, the action is for all runs that match. */
    private readonly selected?: RunSummary[],
  ) {}

  async plan() {
    const runs = this.selected ?? (await this.list());
    const effectsById = new Map<string, Effect[]>();
    await this.forEach([...runs], async (run) => {
      effectsById.set(run.id, await this.effectsOn(run));
    });
    for (const run of runs) {
      const effects = effectsById.get(run.id);
      if (!effects) continue;
      const throughParent = THROUGH_PARENT[this.action];
      if (throughParent && run.parent && effectsById.has(run.parent)) {
        this.leaveOut(run, new LeftOut(throughParent));
        continue;
      }
      this.remaining.push(run);
      for (const effect of effects) addTo(this.effects, effect.text + effect.warning, effect, run);
    }
  }

  /** After an error, another call continues with the remaining runs. */
  async apply(reason: string) {
    const { action } = this;
    const body = action === 'restart' ? { from_failure: true } : action === 'retry' ? {} : { reason };
    await this.forEach(this.remaining, async (run) => {
      let isSent = false;
      try {
        await this.readAgain(run);
        isSent = true;
        await change('post', `/runs/{id}/${action}`, { id: run.id }, body);
        this.changed.push(run);
      } catch (error) {
        if (!asLeftOut(error)) (isSent ? this.unclear : this.remaining).push(run);
        throw error;
      }
    });
  }

  private async list(): Promise<RunSummary[]> {
    const changeable = statusesFor(this.action, this.filters);
    if (!changeable.length) return [];
    // Someone who deletes the runs of a customer has to learn which of them stay because they are open.
    const status = this.action === 'delete' ? this.filters.status : changeable;
    const query = { ...queryOf({ ...this.filters, status }), page_size: RUNS_MAX };
    const { runs, next_page_token } = await readRuns(query, () => !this.isStopped);
    this.isCut = !!next_page_token;
    // This saves a request for each healthy run.
    return runs.filter((run) => this.action !== 'retry' || run.retrying || run.status === 'paused');
  }

  private async effectsOn(run: RunSummary): Promise<Effect[]> {
    const isEndedByPerson = run.status === 'cancelled' || run.status === 'terminated';
    if (this.action === 'restart' && isEndedByPerson && !statusesOf(this.filters).length)
      throw new LeftOut(`${run.status} runs are restarted only from a list with this status`);
    this.verifyStatus(run);
    if (this.action === 'pause' || this.action === 'delete') return [];
    if (this.action !== 'restart') return effectsOnOpenRun(this.action, await this.readAgain(run));
    return effectsOfRestart(await read('/runs/{id}/restart', { id: run.id, from_failure: true }));
  }

  private async readAgain(run: RunSummary): Promise<Run> {
    const now = await read('/runs/{id}', { id: run.id, without_output: true });
    if (!isSameRun(run, now)) throw new LeftOut('started again in the meantime');
    this.verifyStatus(now);
    return now;
  }

  private verifyStatus({ status }: RunSummary | Run) {
    if (!ACTIONS[this.action].statuses.includes(status))
      throw new LeftOut(`the status is ${statusStyle(status).label}`);
  }

  private leaveOut(run: RunSummary, why: LeftOut) {
    // Each workflow needs a deploy of its own, and messages of the API name their run.
    addTo(
      this.leftOut,
      why.needsDeploy ? run.workflow : why.message.replaceAll(` ${run.id} `, ' '),
      why,
      run,
    );
  }

  /** Takes the runs from the queue, a few at a time. It throws the first error that concerns all runs, once no request is on its way. */
  private async forEach(queue: RunSummary[], task: (run: RunSummary) => Promise<void>) {
    const all = queue.length;
    const errors: unknown[] = [];
    let done = 0;
    const work = async () => {
      while (queue.length && !errors.length && !this.isStopped) {
        const run = queue.shift() as RunSummary;
        try {
          await task(run);
        } catch (error) {
          const why = asLeftOut(error);
          if (why) this.leaveOut(run, why);
          else errors.push(error);
        }
        this.progress.value = { done: ++done, all };
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_RUNS }, work));
    if (errors.length) throw errors[0];
  }
}

function asLeftOut(error: unknown): LeftOut | undefined {
  if (error instanceof ApiError && REFUSED_BY_RUN.test(error.code)) return new LeftOut(error.message);
  return error instanceof LeftOut ? error : undefined;
}
