"""Counts what one request of a lone client costs, in units that do not depend on the machine.

    counts.py calls SKEP TEXT [PORT]          writes to sockets and syncs of three nodes, with perf, as root
    counts.py instructions SKEP TEXT [PORT]   instructions of one node outside the kernel, with valgrind and strace

TEXT is a file with 5 MB of English prose. The nodes listen on loopback, from PORT and from PORT + 100 on. The cost of
idle nodes is subtracted.
"""

import itertools
import json
import os
import random
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

REQUESTS = {"calls": 1000, "instructions": 100}
# Two such batches fit into the backlog of the index, which is slow under valgrind.
BATCH = 200
# The first job of each node occupies its only slot, so all others stay queued.
NO_WORKERS = "inference.slots=1\ninference.delay_ms=3600000"
LIMITS = ["rate", "key_rate", "per_minute", "per_day", "per_month", "concurrency", "max_backlog"]
# Time for the work that follows a response, such as a commit of the index.
SETTLE_S = 5
CALLS = {"sendto": "messages", "sendmsg": "messages", "writev": "messages", "fsync": "syncs", "fdatasync": "syncs"}
# Through prctl, rustix would find the vDSO that valgrind has unmapped, and crash.
WITHOUT_PRCTL = ["strace", "-Df", "--seccomp-bpf", "--trace=prctl", "--inject=prctl:error=EINVAL"]
Meter = Callable[[Callable[[], object]], Counter[str]]


class Cluster:
    def __init__(self, folder: Path, prose: Iterator[str], port: int) -> None:
        self.folder = folder
        self.prose = prose
        self.port = port
        self.key = json.loads((folder / "dev.json").read_text())["admin_key"]
        self.connection = HTTPConnection("127.0.0.1", port)
        tenant = {"name": "counts", "plan": "enterprise", "overrides": dict.fromkeys(LIMITS)}
        self.key = self.post("/v1/tenants", tenant)["api_key"]
        self.stored: list[tuple[str, str]] = []

    def post(self, path: str, body: Any) -> Any:
        headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"}
        self.connection.request("POST", path, json.dumps(body), headers)
        response = self.connection.getresponse()
        self.owner = response.headers.get("Skep-Owner")
        answer = json.load(response)
        if response.status >= 300:
            sys.exit(f"{path}: {answer}")
        return answer

    def connect_to_owner(self, nodes: int) -> None:
        for port in range(self.port, self.port + nodes):
            self.connection = HTTPConnection("127.0.0.1", port)
            self.post("/v1/limits/check", {"policy": "per_day"})
            self.connection.request("GET", "/version")
            response = self.connection.getresponse()
            response.read()
            if response.headers["Skep-Node"] == self.owner:
                return
        sys.exit("no node is the owner")

    def job(self) -> None:
        self.post("/v1/jobs", {"type": "scan", "documents": [{"id": "a", "content": next(self.prose)}]})

    def scan(self, count: int = 1) -> None:
        self.post("/v1/scan", {"docs": [{"id": str(at), "content": next(self.prose)} for at in range(count)]})

    def document(self) -> None:
        self.post("/v1/documents", {"text": next(self.prose)})

    def load(self) -> None:
        texts = [next(self.prose) + next(self.prose) for _ in range(BATCH)]
        stored = self.post("/v1/documents/batch", {"documents": [{"text": text} for text in texts]})
        self.stored += zip((one["id"] for one in stored["documents"]), texts, strict=True)

    def edit(self) -> None:
        change = {"range": {"start": 0, "end": 0}, "replacement": "new "}
        self.post("/v1/documents/redline", {"documents": [{"id": random.choice(self.stored)[0], "changes": [change]}]})

    def search(self) -> None:
        words = re.findall(r"\b[a-z]{5,}\b", random.choice(self.stored)[1])
        self.post("/v1/search", {"query": " ".join(words[:2]) or "house", "mode": "text"})


@contextmanager
def running(command: list[str], settings: str) -> Iterator[subprocess.Popen[bytes]]:
    variables = os.environ | {"SKEP_SET": settings}
    process = subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield process
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def wait_until(is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 300
    while not is_done():
        if time.monotonic() > deadline:
            sys.exit("the nodes did not start")
        time.sleep(0.5)


def nodes_of(dev: int) -> list[str]:
    return [pid for task in Path(f"/proc/{dev}/task").iterdir() for pid in (task / "children").read_text().split()]


def calls(pids: list[str], log: Path) -> Meter:
    def count(work: Callable[[], object]) -> Counter[str]:
        events = ",".join(f"syscalls:sys_enter_{call}" for call in CALLS)
        with running(["perf", "stat", "-x,", "-e", events, "-o", str(log), "-p", ",".join(pids)], ""):
            time.sleep(1)
            work()
        counts: Counter[str] = Counter()
        for number, call in re.findall(r"^(\d+),,syscalls:sys_enter_(\w+)", log.read_text(), re.MULTILINE):
            counts[CALLS[call]] += int(number)
        return counts

    return count


def instructions(pid: int, folder: Path) -> Meter:
    def control(option: str) -> None:
        subprocess.run(["callgrind_control", option, str(pid)], check=True, capture_output=True)

    def count(work: Callable[[], object]) -> Counter[str]:
        control("--instr=on")
        control("--zero")
        work()
        control("--dump")
        dump = max(folder.glob("callgrind.*"), key=lambda file: file.stat().st_mtime).read_text()
        return Counter(instructions=sum(map(int, re.findall(r"^totals: (\d+)", dump, re.MULTILINE))))

    return count


def report(cluster: Cluster, meter: Meter, nodes: int, requests: int, is_queued: bool) -> None:
    def timed(request: Callable[[], None], times: int) -> tuple[Counter[str], float]:
        def work() -> None:
            for _ in range(times):
                request()
            time.sleep(SETTLE_S)

        cluster.connect_to_owner(nodes)
        began = time.monotonic()
        counts = meter(work)
        return counts, time.monotonic() - began

    def row(name: str, request: Callable[[], None], times: int = requests, items: int = 1) -> None:
        timed(request, 1)
        idle, idle_s = timed(request, 0)
        counts, took_s = timed(request, times)
        each = {kind: (total - idle[kind] * took_s / idle_s) / times / items for kind, total in counts.items()}
        print(f"{name}:", ", ".join(f"{count:,.1f} {kind}" for kind, count in each.items()), flush=True)

    if is_queued:
        row("a submission", cluster.job)
        return
    row("a job that runs", cluster.job)
    row("a scan", cluster.scan)
    row("a text in a scan of 100", lambda: cluster.scan(100), 4, 100)
    row("a new document", cluster.document)
    row("a document in a batch", cluster.load, 1, BATCH)
    row("an edit", cluster.edit)
    cluster.search()
    # The first search begins the verdicts of all documents.
    time.sleep(SETTLE_S * (1 if nodes > 1 else 20))
    row("a search", cluster.search)


def measure(kind: str, skep: str, prose: Iterator[str], port: int, folder: Path, settings: str) -> None:
    nodes = {"calls": 3, "instructions": 1}[kind]
    ports = ["--http-port", str(port), "--peer-port", str(port + 100)]
    with running([skep, "dev", "--data", str(folder), "--nodes", str(nodes), *ports], settings) as dev:
        state = folder / "dev.json"
        wait_until(lambda: state.exists() and "api_key" in state.read_text())
        time.sleep(SETTLE_S)
        cluster = Cluster(folder, prose, port)
        pids = nodes_of(dev.pid)
        if kind == "calls":
            report(cluster, calls(pids, folder / "calls"), nodes, REQUESTS[kind], bool(settings))
            return
        serve = Path(f"/proc/{pids[0]}/cmdline").read_text().split("\0")[:-1]
    valgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={folder}/callgrind"]
    with running(WITHOUT_PRCTL + valgrind + serve, settings) as node:
        ask = ["curl", "-sf", f"http://127.0.0.1:{port}/readyz"]
        wait_until(lambda: subprocess.run(ask, capture_output=True, check=False).returncode == 0)
        report(cluster, instructions(node.pid, folder), nodes, REQUESTS[kind], bool(settings))


def main(kind: str, skep: str, text: str, port: str = "7700") -> None:
    whole = " ".join(Path(text).read_text(errors="ignore").split())
    prose = (whole[at : at + 512] for at in itertools.count(0, 512))
    for settings in [NO_WORKERS, ""]:
        with tempfile.TemporaryDirectory() as folder:
            measure(kind, skep, prose, int(port), Path(folder), settings)


if __name__ == "__main__":
    main(*sys.argv[1:])
