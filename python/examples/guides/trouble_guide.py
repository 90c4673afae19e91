"""The code of docs/operate/trouble.md: a workflow that posts a message when runs are in trouble."""

import html
import os
from collections import defaultdict
from urllib.parse import quote

import httpx

import holdfast as hf

CONSOLE = "https://holdfast.example.com"


@hf.step(name="post-message")
def post_message(text: str) -> None:
    text = html.escape(text, quote=False)  # Slack would read <!channel> in an ID as a mention
    response = httpx.post(os.environ["CHAT_WEBHOOK_URL"], json={"text": text}, timeout=30)
    if not response.is_success:  # raise_for_status() would put the secret URL in the error
        raise ConnectionError(f"the chat has answered with status {response.status_code}")


@hf.workflow(name="report-trouble")
async def report_trouble(cx: hf.Cx, notices: list[hf.TroubleNotice]) -> None:
    groups = defaultdict(list)
    for notice in notices:
        cause = ", ".join(filter(None, [notice.status, notice.step, notice.code]))
        groups[cause].append(notice)

    workflow = notices[0].workflow  # all notices of a list are about one workflow
    lines = [f"Runs of {workflow} are in trouble:"]
    for cause, group in groups.items():
        lines.append(f"- {len(group)} {cause}; for example {group[0].run_id}: {group[0].message}")
    lines.append(f"{CONSOLE}/runs?workflow={quote(workflow)}")
    await cx.step(post_message, "\n".join(lines))
