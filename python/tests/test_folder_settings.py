"""A folder keeps its settings, whichever program starts its node."""

import os
from pathlib import Path

import pytest

import holdfast as hf
from folder_shop import SHOP, Shop
from support import PATIENCE_S, free_ports, until

MONTH = {"HOLDFAST_RETENTION__COMPLETED": "30d"}


def kept_file(shop: Shop) -> Path:
    return shop.data / "kept-settings.toml"


def test_a_command_in_another_shell_starts_the_node_with_the_settings_of_the_program(shop: Shop) -> None:
    shop.serve(shop.write(SHOP), HOLDFAST_LEASE__TERM="9s", **MONTH).kill()
    shop.kill_nodes()
    assert (shop.setting(), shop.setting("lease.term")) == ("30d", "9s")


def test_the_retention_of_a_program_that_joins_a_running_node_saves_its_runs(shop: Shop) -> None:
    @hf.workflow
    async def job(cx: hf.Cx, fails: bool) -> None:
        if fails:
            raise hf.Fail("NO", "as requested")

    shop.messages("run", "list", HOLDFAST_RETENTION__COMPLETED="1ms", HOLDFAST_RETENTION__FAILED="1ms")
    assert "now keeps retention.completed = 30d instead of 1ms" in shop.messages("run", "list", **MONTH)
    until(lambda: shop.setting() == "30d")
    with hf.Worker(job, queue="shop", client=shop.client):
        shop.client.start(job, "completed", False).result(PATIENCE_S)
        shop.client.start(job, "failed", True)
        until(lambda: "failed" not in [run.id for run in shop.client.runs()])
    assert [run.id for run in shop.client.runs()] == ["completed"]
    assert shop.messages("run", "list", **MONTH) == ""


def test_a_program_shortens_the_retention_when_it_starts_the_node(shop: Shop) -> None:
    shop.messages("run", "list", **MONTH)
    shop.kill_nodes()
    printed = shop.messages("run", "list", HOLDFAST_LEASE__TERM="8s", HOLDFAST_RETENTION__COMPLETED="2d")
    assert "now keeps retention.completed = 2d instead of 30d" in printed
    assert (shop.setting(), shop.setting("lease.term")) == ("2d", "8s")


def test_a_program_that_joins_a_node_changes_a_setting_but_does_not_shorten_the_retention(shop: Shop) -> None:
    shop.messages("run", "list", HOLDFAST_LEASE__TERM="9s", **MONTH)
    printed = shop.messages("run", "list", HOLDFAST_LEASE__TERM="8s", HOLDFAST_RETENTION__COMPLETED="2d")
    shop.kill_nodes()
    assert (shop.setting(), shop.setting("lease.term")) == ("30d", "8s")
    assert "keeps 30d; to delete runs earlier, run `holdfast cluster set retention.completed=2d`" in printed
    shop.messages("cluster", "set", "retention.completed=2d")
    assert shop.setting(**MONTH) == "2d"
    shop.messages("cluster", "unset", "retention.completed")
    assert shop.setting() == "30d"

    kept_file(shop).write_text('[retention]\nfailed = "3d"\n')
    shop.kill_nodes()
    assert [shop.setting(), shop.setting("retention.failed"), shop.setting("lease.term")] == ["7d", "3d", "5s"]


def test_a_wrong_setting_is_not_kept_and_a_wrong_file_starts_no_node_with_defaults(shop: Shop) -> None:
    shop.messages("run", "list", HOLDFAST_LEASE__BEAT="1500ms", **MONTH)
    before = kept_file(shop).read_text()
    assert "do not apply to the folder" in shop.messages("run", "list", HOLDFAST_RETENTION__COMPLETED="long")
    assert "is too short" in shop.messages("run", "list", HOLDFAST_LEASE__TERM="3500ms")
    assert kept_file(shop).read_text() == before
    shop.kill_nodes()
    for text in ["retention.completed = 30d", 'retention.completed = "long"', "testing.unsynced = true"]:
        kept_file(shop).write_text(text)
        assert str(kept_file(shop)) in shop.refusal()


def test_a_folder_keeps_the_path_of_credentials_but_no_secret(shop: Shop, monkeypatch: pytest.MonkeyPatch) -> None:
    secret = "5ec4e7ab" * 8
    printed = shop.messages(
        *("run", "list"),
        AWS_SECRET_ACCESS_KEY=secret,
        HOLDFAST_ACCESS__RECOVERY_KEY=secret,
        HOLDFAST_BACKUP__CREDENTIALS=secret,
        HOLDFAST_BACKUP__ENDPOINT=f"https://ada:{secret}@127.0.0.1:1",
        HOLDFAST_CONSOLE__DECODER=f"https://127.0.0.1:1/?token={secret}",
        HOLDFAST_TESTING__CLOCK_AHEAD="1s",
    )
    assert "does not keep console.decoder, because its value may contain a secret" in printed
    assert secret not in printed
    monkeypatch.chdir(shop.folder)
    Path("s3").write_text(secret)
    shop.messages("run", "list", HOLDFAST_BACKUP__CREDENTIALS="s3")
    assert kept_file(shop).read_text().splitlines()[1:] == [f'backup.credentials = "{os.path.abspath("s3")}"']


def test_the_retention_stays_when_a_folder_passes_from_dev_to_serve_and_back_to_its_programs(shop: Shop) -> None:
    shop.start_dev(shop.data, free_ports(), **MONTH).kill()
    regular, _ = shop.serve_node(1, shop.data, "retention.completed=2d", "retention.failed=60d")
    assert shop.setting(HOLDFAST_RETENTION__COMPLETED="40d") == "30d"
    assert "retention.completed = 2d has no effect" in regular.log()
    mark = shop.data / "regular-node.toml"
    os.utime(mark, (0, 0))
    until(lambda: mark.stat().st_mtime > 0)
    regular.kill()
    waiting = shop.start(shop.write(SHOP))

    def is_waiting() -> bool:
        os.utime(mark)
        return "waiting up to 10 s for the node of `holdfast serve`" in waiting.log()

    until(is_waiting)
    assert shop.nodes() == []
    os.utime(mark, (0, 0))
    waiting.wait_for("connected to")
    waiting.kill()
    shop.kill_nodes()
    assert (shop.setting(), shop.setting("retention.failed")) == ("30d", "60d")


def test_a_folder_that_is_restored_from_a_backup_has_its_retention(shop: Shop) -> None:
    backups = shop.folder / "backups"
    shop.messages("backup", "create", f"--to={backups}", **MONTH)
    shop.kill_nodes()
    shop.data.rename(shop.folder / "lost")
    shop.messages("restore", f"--from={backups}", f"--data={shop.data}")
    regular, port = shop.serve_node(1, shop.data)
    shop.messages("cluster", "init", "--from-restore", "--yes", HOLDFAST_ENDPOINTS=f"127.0.0.1:{port}")
    assert shop.setting(HOLDFAST_ENDPOINTS=f"127.0.0.1:{port}") == "30d"
    regular.kill()
    os.utime(shop.data / "regular-node.toml", (0, 0))  # This saves the wait for a restart.
    assert shop.setting(HOLDFAST_LEASE__TERM="9s") == "30d"


def test_dev_gives_the_folder_of_a_production_node_back_to_its_programs(shop: Shop) -> None:
    files = shop.folder
    shop.messages("run", "list")
    shop.messages("cert", "ca", f"--dir={files}")
    shop.messages("cert", "issue", "127.0.0.1", f"--dir={files}")
    tls = ["tls.mode=require", f"tls.certificate={files}/127.0.0.1.pem", f"tls.ca={files}/ca.pem"]
    regular, _ = shop.serve_node(1, shop.data, "retention.completed=60d", *tls)
    until((shop.data / "production").exists)
    regular.kill()
    assert f"run `holdfast dev --data '{shop.data}'` once" in shop.command("run", "list").stderr
    shop.start_dev(shop.data, free_ports()).kill()
    assert shop.setting() == "60d"
