"""Runs the programs of examples/sdk as their README says."""

import itertools
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from support import child_environment

from paddock_sandbox import Client

EXAMPLES = Path(__file__).resolve().parents[3] / "examples/sdk"


@pytest.fixture(scope="module", autouse=True)
def base(client: Client) -> None:
    client.build(image=os.environ["TEST_PYTHON_IMAGE"], alias="base").wait()


def output_of(client: Client, program: str, *arguments: Path) -> str:
    before = {box.id for box in client.sandboxes()}
    done = subprocess.run([sys.executable, "-X", "dev", EXAMPLES / program, *arguments], env=child_environment(), capture_output=True, text=True)
    # In development mode, asyncio also reports every step that takes over 100 ms, which only shows that the machine is busy.
    warnings = re.sub(r"(?m)^Executing <.*> took [\d.]+ seconds\n", "", done.stderr)
    assert (done.returncode, warnings, {box.id for box in client.sandboxes()} - before) == (0, "", set())
    return done.stdout


def test_analyze_csv(client: Client, tmp_path: Path) -> None:
    (tmp_path / "cities.csv").write_text('\ufeffcity,rain\r\n"Ōsaka, JP",1.5\r\nOslo,\r\nLima,2\r\n', encoding="utf-8")
    expected = "The column city is not numeric.\nThe file has 3 rows.\nThe mean of rain is 1.75.\n"
    assert output_of(client, "analyze_csv.py", tmp_path / "cities.csv") == expected


@pytest.mark.long
def test_best_of_eight(client: Client) -> None:
    printed = output_of(client, "best_of_eight.py")
    assert "[4, 3, 4, 5, 5, 6, 0, 0]" in printed and "or year % 400 == 0" in printed


def test_dev_server(client: Client, tmp_path: Path) -> None:
    (tmp_path / ".git").mkdir()
    pids = set()
    for version in "first", "second":
        (tmp_path / f"{version}.txt").write_text(version)
        with subprocess.Popen(
            [sys.executable, EXAMPLES / "dev_server.py", tmp_path],
            env=child_environment(),
            stdout=subprocess.PIPE,
            text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        ) as program:
            assert program.stdout
            try:
                pid, url = re.findall(r"Process (\d+) serves (\S+)", program.stdout.readline())[0]
                pids.add(pid)
                assert httpx.get(f"{url}.git/", trust_env=False, timeout=60).status_code == 404
                assert httpx.get(f"{url}{version}.txt", trust_env=False, timeout=60).text == version
                before = list(itertools.takewhile(lambda line, version=version: f"GET /{version}.txt" not in line, program.stdout))  # type: ignore[misc]
                assert program.poll() is None and not [line for line in before if "Traceback" in line]
            finally:
                program.send_signal(signal.SIGINT)
            assert "keeps running" in program.stdout.read()
        assert program.returncode == 0
    assert len(pids) == 1
    client.get("dev").delete()
