/** The definition of a schedule as the texts of a form, and the requests that these texts stand for. */
import type { Body, Schedule } from '../../api/types';
import { typedJson } from '../format/json';
import { attributeLines, attributesOf } from '../forms/attributes';
import { toText } from '../forms/form-fields';
import { timingFrom } from './schedules';

export interface Definition {
  workflow: string;
  input: string;
  isTemplate: boolean;
  /** A cron expression or an interval. */
  times: string;
  zone: string;
  from: string;
  overlap: Schedule['overlap'];
  catchUp: string;
  jitter: string;
  timeout: string;
  priority: string;
  tenant: string;
  serialKey: string;
  attributes: string;
}

export const DEFAULT_CATCH_UP = '10m';

export function newDefinition(zone: string): Definition {
  const optional = {
    from: '',
    catchUp: '',
    jitter: '',
    timeout: '',
    priority: '',
    tenant: '',
    serialKey: '',
    attributes: '',
  };
  return { workflow: '', input: '', isTemplate: false, times: '', zone, overlap: 'skip', ...optional };
}

export function definitionOf(schedule: Schedule): Definition {
  return {
    workflow: schedule.workflow,
    input: toText(schedule.input ?? undefined, 2),
    isTemplate: schedule.input_is_template,
    times: schedule.cron ?? schedule.every ?? '',
    zone: schedule.zone ?? 'UTC',
    from: schedule.from ?? '',
    overlap: schedule.overlap,
    catchUp: schedule.catch_up,
    jitter: schedule.jitter ?? '',
    timeout: schedule.timeout ?? '',
    priority: schedule.priority ? String(schedule.priority) : '',
    tenant: schedule.tenant ?? '',
    serialKey: schedule.serial_key ?? '',
    attributes: attributeLines(schedule.attributes),
  };
}

type Changes = Body<'post', '/schedules/{name}/update'>;

/** The parts of a request. The fields of one part are sent together. Throws if the attributes are invalid. */
function partsOf(definition: Definition): Changes[] {
  const { workflow, input, isTemplate, overlap, catchUp, jitter, timeout, priority, serialKey, attributes } =
    definition;
  return [
    { workflow: workflow.trim() },
    { input: input.trim() ? typedJson(input) : null, input_is_template: isTemplate },
    timingOf(definition),
    { overlap },
    { catch_up: catchUp.trim() || DEFAULT_CATCH_UP },
    { jitter: jitter.trim() || null },
    { timeout: timeout.trim() || null },
    { priority: Number(priority) },
    { tenant: definition.tenant.trim() || null },
    { serial_key: serialKey.trim() || null },
    { attributes: attributesOf(attributes) },
  ];
}

/** An interval has a time zone only if it has a first time. */
function timingOf(definition: Definition): Changes {
  const zone = definition.zone.trim() || 'UTC';
  const from = definition.from.trim();
  const timing = timingFrom(definition.times.trim(), zone);
  if (timing.cron) return timing;
  return from ? { ...timing, from, zone } : { ...timing, from: null };
}

export function creationOf(name: string, definition: Definition): Body<'post', '/schedules'> {
  return Object.assign({ name }, ...partsOf(definition));
}

/** Only what the user has changed. So it overwrites neither what others change meanwhile, nor an input that a codec has encoded. */
export function changesOf(before: Definition, after: Definition): Changes {
  const earlier = partsOf(before).map((part) => toText(part));
  return Object.assign({}, ...partsOf(after).filter((part, index) => toText(part) !== earlier[index]));
}
