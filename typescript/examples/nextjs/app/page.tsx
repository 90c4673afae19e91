// Starts a report and shows its progress. The ID is in the URL, so a reloaded page shows the same report.

"use client";

import { useEffect, useState } from "react";
import type { Progress } from "../lib/report.ts";

export default function Page() {
  const [id, setId] = useState("");
  const [error, setError] = useState("");
  useEffect(() => setId(location.hash.slice(1)), []);

  async function start(form: FormData) {
    const id = crypto.randomUUID();
    const body = JSON.stringify({ year: Number(form.get("year")) });
    const response = await fetch(`/api/reports/${id}`, { method: "PUT", body });
    if (!response.ok) return setError(await response.text());
    location.hash = id;
    setError("");
    setId(id);
  }

  return (
    <main>
      <form action={start}>
        <label>
          Year <input name="year" type="number" defaultValue={2026} required />
        </label>
        <button type="submit">Write the report</button>
      </form>
      <p role="alert">{error}</p>
      {id && <Report key={id} id={id} />}
    </main>
  );
}

function Report({ id }: { id: string }) {
  const [percents, setPercents] = useState<Record<string, number>>({});
  const [outcome, setOutcome] = useState("");

  useEffect(() => {
    const source = new EventSource(`/api/reports/${encodeURIComponent(id)}`);
    source.onmessage = (event) => {
      const pieces: Progress[] = JSON.parse(event.data);
      setPercents((old) => ({ ...old, ...Object.fromEntries(pieces.map((one) => [one.chapter, one.percent])) }));
    };
    source.addEventListener("end", (event) => {
      setOutcome(JSON.parse(event.data));
      source.close(); // It would otherwise connect again.
    });
    source.onerror = () => {
      if (source.readyState === EventSource.CLOSED) setOutcome("This report cannot be shown.");
    };
    return () => source.close();
  }, [id]);

  return (
    <section>
      {Object.entries(percents).map(([chapter, percent]) => (
        <p key={chapter}>
          <progress aria-label={chapter} max={100} value={percent} /> {chapter}
        </p>
      ))}
      <output>{outcome}</output>
    </section>
  );
}
