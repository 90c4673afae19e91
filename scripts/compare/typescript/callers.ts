// The callers of both sides for the load `counter`, which add 1 to the counters in turn and check the replies.

/** Adds 1 to a counter, and returns its sum. */
type Add = (counter: number, caller: number) => Promise<number>;

/** The arguments of the program are COUNTERS CALLERS WARM-UP-SECS SECS. */
export async function printMeasurement(add: Add): Promise<void> {
  const [counters, callers, warmUpSecs, secs] = process.argv.slice(2).map(Number);
  const replies = Array.from({ length: counters }, (): number[] => []);
  let requests = 0;

  async function addToNext(caller: number): Promise<void> {
    const counter = requests++ % counters;
    replies[counter].push(await add(counter, caller));
  }

  await measure(addToNext, callers, warmUpSecs);
  const measurement = await measure(addToNext, callers, secs);
  replies.forEach(verifySums);
  console.log(JSON.stringify(measurement));
}

async function measure(call: (caller: number) => Promise<void>, callers: number, secs: number): Promise<object> {
  const latenciesMs: number[] = [];
  const begin = performance.now();

  async function callRepeatedly(caller: number): Promise<void> {
    while (performance.now() < begin + secs * 1000) {
      const started = performance.now();
      await call(caller);
      latenciesMs.push(performance.now() - started);
    }
  }

  await Promise.all(Array.from({ length: callers }, (_, caller) => callRepeatedly(caller)));
  const elapsedSecs = (performance.now() - begin) / 1000;
  latenciesMs.sort((a, b) => a - b);
  const percentile = (percent: number) => latenciesMs[Math.ceil((latenciesMs.length * percent) / 100) - 1];
  return { runs_per_s: latenciesMs.length / elapsedSecs, p50_ms: percentile(50), p99_ms: percentile(99) };
}

/** If each request was handled once, the replies of a counter are 1 to n. */
function verifySums(sums: number[], counter: number): void {
  sums.sort((a, b) => a - b);
  if (sums.some((sum, index) => sum !== index + 1)) {
    throw new Error(`counter ${counter} has lost or repeated a request`);
  }
}
