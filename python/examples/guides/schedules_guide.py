"""The examples of docs/workflows/schedules.md: a worker that creates its schedule, and a run that knows its time."""

import signal
from contextlib import suppress

import holdfast as hf


@hf.step
def mail_report(text: str) -> None:
    print(f"mail with {text}")


@hf.workflow
async def report(cx: hf.Cx, department: str) -> str:
    text = f"the report of {department}"
    await cx.step(mail_report, text)
    return text


def schedule_reports(client: hf.Client) -> None:
    client.create_schedule(
        report,
        "sales-report",
        "sales",  # the input of each run
        cron="0 9 * * MON-FRI",
        zone="Europe/Berlin",
        overlap="queue",  # a report that takes days delays the next one
    )


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # as with Ctrl-C, the worker first finishes its steps
    with suppress(KeyboardInterrupt), hf.Worker(report, mail_report, queue="reports") as worker, hf.Client() as client:
        schedule_reports(client)  # the worker has registered the workflow by now
        worker.wait()


def start_reports_earlier(client: hf.Client) -> None:
    client.schedule("sales-report").update(cron="30 8 * * MON-FRI", priority=10)


@hf.step
def send_invoices(month: str) -> str:
    return f"the invoices of {month} are sent"


@hf.workflow
async def invoices(cx: hf.Cx) -> str:
    time = cx.scheduled_for()
    if time is None:
        raise hf.Fail("NO_MONTH", "only a schedule starts this workflow")
    return await cx.step(send_invoices, f"{time:%Y-%m}")


if __name__ == "__main__":
    main()
