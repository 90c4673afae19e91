"""`Stock`: a database, a worker that is restarted when it dies, and a proxy between the two."""

import os
import socket
import socketserver
import sqlite3
import sys
from contextlib import closing, suppress
from itertools import count
from pathlib import Path
from threading import Thread

import psycopg

import holdfast as hf
from support import PACKAGE, Process, until


class Proxy(socketserver.ThreadingTCPServer):
    """Notes the statements that PostgreSQL completes, and can lose the "request" or the "reply" of the next COMMIT."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), None)
        self.completed, self.loses, self._servers, self._stale = [], None, set(), set()
        Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def break_idle_connections(self):
        """The worker notices this only at its next request, as after a firewall has forgotten them."""
        self._stale = set(self._servers)

    def finish_request(self, worker, _):
        with socket.create_connection(("127.0.0.1", int(os.environ["PGPORT"]))) as server, suppress(OSError):
            self._servers.add(server)
            worker.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            Thread(target=self._pass_requests, args=[worker, server], daemon=True).start()
            with server.makefile("rb") as replies:
                while head := replies.read(5):
                    body = replies.read(int.from_bytes(head[1:]) - 4)
                    if head.startswith(b"C"):
                        self.completed.append(body.decode().strip("\0").split()[0])
                    if self._is_lost("reply", body):
                        return
                    worker.sendall(head + body)

    def _pass_requests(self, worker, server):
        with suppress(OSError):
            while (data := worker.recv(65536)) and server not in self._stale and not self._is_lost("request", data):
                server.sendall(data)
        with suppress(OSError):
            server.shutdown(socket.SHUT_RDWR)

    def _is_lost(self, kind, data):
        is_lost = self.loses == kind and b"COMMIT\0" in data.upper()
        if is_lost:
            self.loses = None
        return is_lost


def new_database(name):
    with psycopg.connect(autocommit=True) as server:
        server.execute(f'CREATE DATABASE "{name}"')
        server.execute(f"ALTER DATABASE \"{name}\" SET deadlock_timeout = '300ms'")
    return psycopg.connect(dbname=name, autocommit=True)


class Stock:
    def __init__(self, node, name):
        self.node, self.name, self.proxy, self._numbers = node, name, Proxy(), count()
        self.library, _, dialect = name.partition("-")
        self.file = str(node.folder / f"{name}.db") if dialect == "sqlite" else ""
        self.db = sqlite3.connect(self.file, isolation_level=None) if self.file else new_database(name)
        self.db.execute("CREATE TABLE stock (sku text PRIMARY KEY, count integer)")
        self.db.execute(hf.STEPS_TABLE_SQL)
        with closing(sqlite3.connect(node.folder / f"{name}-other.db")) as other:
            other.execute("CREATE TABLE audit (line integer)")
        self.worker = self.start()
        self.worker.wait_for("connected to")

    def close(self):
        self.worker.kill()
        self.db.close()
        self.proxy.shutdown()
        self.proxy.server_close()

    def start(self, *arguments):
        command = [sys.executable, Path(__file__).with_name("stock_worker.py")]
        if self.library in ("drizzle", "kysely"):
            command = ["node", PACKAGE.parent / "typescript/test/databases/stock-worker.js"]
        node = self.node
        variables = {"LIBRARY": self.library, "NAME": self.name, "SQLITE": self.file, "FOLDER": str(node.folder)}
        variables |= {"PGPORT": str(self.proxy.server_address[1]), "PGSSLMODE": "disable", "PGGSSENCMODE": "disable"}
        variables |= {"PGDATABASE": self.name, "HOLDFAST_ENDPOINTS": node.address, "PYTHONPATH": str(PACKAGE)}
        node.processes.append(Process([*command, *arguments], node.folder / f"{len(node.processes)}.log", **variables))
        return node.processes[-1]

    def add_item(self, setup="default"):
        sku = f"{setup}-{self.name}-{next(self._numbers)}"
        self.db.execute(f"INSERT INTO stock VALUES ('{sku}', 10)")
        return sku

    def order(self, faults=None, setup="default", sku=None, code=None, **order):
        """Starts a run whose ID is the SKU of an item with a stock of 10."""
        sku = sku or self.add_item(setup)
        if code:
            self.change_code(sku, code)
        for point, fault in (faults or {}).items():
            (self.node.folder / f"{sku}.{point}").write_text(fault)
        return self.node.run(self.name, sku, {"sku": sku, **order})

    def change_code(self, sku, variant):
        (self.node.folder / f"{sku}-{variant}").touch()

    def has_met_faults(self, run):
        return not list(self.node.folder.glob(f"{run.id}.*"))

    def outcome(self, run):
        """Returns the status in which the run comes to rest, and the stock of its item."""

        def rests():
            if self.worker.process.poll() is not None:
                self.worker = self.start()
            return run.status() in ("completed", "failed", "cancelled", "paused", "quarantined")

        until(rests)
        assert self.has_met_faults(run), self.worker.log()
        return run.status(), self.value(f"SELECT count FROM stock WHERE sku = '{run.id}'")

    def value(self, sql):
        return next(iter(self.db.execute(sql).fetchall()), [None])[0]

    def row(self, run, column):
        return self.value(f"SELECT {column} FROM holdfast_steps WHERE run_id = '{run.id}'")
