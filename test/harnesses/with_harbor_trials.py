"""Checks what a task sees, what it can leave on this machine, and what its log says. The arguments are an image and the checks to run."""

import asyncio
import json
import os
import re
import sys
from contextlib import suppress
from pathlib import Path

from harbor_trials import BACKEND, run_trial, write_task
from paddock_sandbox import AsyncClient, harbor
from paddock_sandbox._evals import lease, once
from paddock_sandbox._http import Repeat
from relay import Relay

IMAGE = sys.argv[1]
PLAIN = {"environment/Dockerfile": f"FROM {IMAGE}"}
OUTSIDE = "203.0.113.2"


def checking(script: str) -> dict[str, str]:
    return {"tests/test.sh": f"(set -ex; {script}); echo $(($? == 0)) >/logs/verifier/reward.txt"}


async def expect(task: Path, error: str = "", name: str = "", **options: object) -> Path:
    """Expects the score 1, or an error with this text and no valid score. It returns the trial's directory."""
    directory = Path("trials", name or task.name)
    result = await run_trial(task, directory.name, **options)
    found = result.exception_info
    if error:
        assert found and error in found.exception_traceback and not found.policy.has_valid_reward, (found, result.verifier_result)
    else:
        assert not found, found.exception_traceback
        assert result.verifier_result.rewards == {"reward": 1}, (directory / "verifier/test-stdout.txt").read_text()
    return directory


async def head_start() -> None:
    dockerfile = f'FROM {IMAGE}\nENTRYPOINT ["sh", "-c", "sleep 1; : >/ready; exec sleep 1d"]'
    await expect(write_task("head-start", "", {"environment/Dockerfile": dockerfile, "solution/solve.sh": "mv /ready /seen"} | checking("ls /seen")))


async def health_check() -> None:
    """The Go test has pushed the image with two checks, of which the first passes after a while and the second never."""
    files = {"solution/solve.sh": "mv /ready /seen"} | checking("ls /seen")
    image = IMAGE.rpartition(":")[0]
    await expect(write_task("healthy", f'[environment]\ndocker_image = "{image}:healthy"', files | {"environment/.keep": ""}))
    await expect(write_task("unhealthy", f'[environment]\ndocker_image = "{image}:unhealthy"', files | {"environment/.keep": ""}), "HEALTHCHECK")


async def times() -> None:
    files = {
        "environment/Dockerfile": f"FROM {IMAGE}\nCOPY old /\nRUN cp -p /old /seen-by-run",
        "environment/old": "",
        "solution/solve.sh": "stat -c %Y /old /seen-by-run >/answer; touch -d @1500000000 /answer",
        "tests/Dockerfile": f"FROM {IMAGE}\nCOPY test.sh /tests/",
    }
    check = checking("cat /answer; test $(grep -cx 1400000000 /answer) = 2; test $(stat -c %Y /answer) = 1500000000")
    task = write_task("times", 'artifacts = ["/answer"]\n[verifier]\nenvironment_mode = "separate"', files | check)
    os.utime(task / "environment/old", (1400000000, 1400000000))
    await expect(task)


async def ignored_settings() -> None:
    task = write_task("ignored", "", {"environment/Dockerfile": f"FROM {IMAGE}\nVOLUME /data"})
    for name in "builds", "reuses":
        directory = await expect(task, name=name)
        log, (sandbox,) = (directory / "trial.log").read_text(), json.loads((directory / "paddock.json").read_text())["sandboxes"]
        assert "VOLUME" in log and sandbox["sandbox_id"] in log and sandbox["template_id"] in log, log


async def links() -> None:
    script = "cd /logs/agent; ln -s /etc/hostname absolute; ln -s ../../.. up; ln -s oracle.txt inside; mkdir -p /out; ln -s /etc /out/link"
    config = 'artifacts = [{source = "/out", exclude = ["x"]}]'
    directory = await expect(write_task("links", config, PLAIN | {"solution/solve.sh": script}))
    assert [path.name for path in directory.rglob("*") if path.is_symlink()] == ["inside"]


async def large_downloads() -> None:
    cases = {
        "logs": ("", "truncate -s 1G /logs/agent/sparse"),
        "packed": ('artifacts = [{source = "/out", exclude = ["x"]}]', "mkdir /out; truncate -s 40M /out/sparse"),
        "repeated": ('artifacts = ["/a", "/b", "/c"]', "truncate -s 20M /a /b /c"),
    }
    for name, (config, script) in cases.items():
        directory = await expect(write_task(name, config, PLAIN | {"solution/solve.sh": script}), "a trial may download 32 MiB")
        assert sum(path.stat().st_size for path in directory.rglob("*")) < 33 << 20


async def blocked_connections() -> None:
    script = f"curl -m 5 http://{OUTSIDE}:81; curl -m 5 http://blocked.test; true"
    modes = {"offline": '"no-network"', "listed": '"allowlist"\nallowed_hosts = ["allowed.test"]'}
    for name, mode in modes.items():
        directory = await expect(write_task(name, f"[environment]\nnetwork_mode = {mode}", PLAIN | {"solution/solve.sh": script}))
        (sandbox,) = json.loads((directory / "paddock.json").read_text())["sandboxes"]
        found = {(connection["name"], connection["port"]) for connection in sandbox["blocked_connections"]}
        assert (OUTSIDE, 81) in found and (name == "offline" or ("blocked.test", 0) in found), found


async def ports_of_a_name() -> None:
    files = PLAIN | {"solution/solve.sh": "curl -m 20 http://allowed.test:8443 >/answer; true"}
    config = '[environment]\nnetwork_mode = "allowlist"\nallowed_hosts = ["allowed.test"]'
    task = write_task("ports", config, files | checking("grep outside /answer"))
    await expect(task, "--ek allowed_ports=8443", name="ports-unlisted")
    await expect(task, name="ports-listed", allowed_ports="4000,8443")
    await expect(write_task("ports-closed", config, files | checking("test ! -s /answer")), allowed_ports=443)


async def slow_build() -> None:
    task = write_task("slow", "[environment]\nbuild_timeout_sec = 10", {"environment/Dockerfile": f"FROM {IMAGE}\nRUN echo {os.getpid()}; sleep 600"})
    jobs = set()
    for name in "first", "retry", "other-process":
        if name == "other-process":
            once._work.clear()
        directory = await expect(task, "it was waiting for", name=name)
        jobs |= set(re.findall("job-[0-9a-f]+", (directory / "exception.txt").read_text()))
        assert ("Joining the build" in (directory / "trial.log").read_text()) == (name != "first"), name
    async with AsyncClient() as client:
        for job in jobs:
            await client._http.post(f"/cube/template/jobs/{job}/cancel", {}, Repeat.ALWAYS)
    assert len(jobs) == 1, jobs


class Interrupted(harbor.PaddockEnvironment):
    """Loses its server for eight seconds when the solution starts."""

    async def start(self, force_build: bool) -> None:
        self._client, self.relay = lease.connect(), Relay()
        await self.relay.carry(self._client)
        await super().start(force_build)

    async def exec(self, command: str, *args: object, **kwargs: object) -> object:
        if "oracle.txt" in command:
            self.relay.cut(seconds=8)
        return await super().exec(command, *args, **kwargs)


class InterruptedEarlier(Interrupted):
    """Has its server back when the agent's time runs out, which happens between two calls to the sandbox."""

    async def exec(self, command: str, *args: object, **kwargs: object) -> object:
        result = await super().exec(command, *args, **kwargs)
        if "oracle.txt" in command:
            await asyncio.sleep(600)
        return result


async def agent_timeouts() -> None:
    task = write_task("slow-agent", "[agent]\ntimeout_sec = 7", PLAIN | {"solution/solve.sh": "sleep 600"})
    result = await run_trial(task, "own-timeout")
    assert result.exception_info.exception_type == "AgentTimeoutError" and result.verifier_result, result.exception_info
    await expect(task, "ran out of time", backend="__main__:Interrupted")
    await expect(write_task("thinking", "[agent]\ntimeout_sec = 20", PLAIN), "ran out of time", backend="__main__:InterruptedEarlier")


async def driver() -> None:
    os.environ["PADDOCK_EVAL_DRIVER"] = "missing"
    try:
        await expect(write_task("driver", "", PLAIN), '"missing"')
    finally:
        del os.environ["PADDOCK_EVAL_DRIVER"]


async def interactive_start() -> None:
    task = write_task("interactive", "", PLAIN)
    near, far = os.openpty()
    os.write(near, b"echo $((6 * 7)) in $(ls -d /.paddock); exit\n")
    command = [Path(sys.executable).with_name("harbor"), "task", "start-env", "--path", task, "--env", BACKEND, "--interactive"]
    process = await asyncio.create_subprocess_exec(*command, stdin=far, stdout=far, stderr=far)
    os.close(far)
    output = b""
    with suppress(OSError):  # A terminal reports its end as an error.
        while data := await asyncio.to_thread(os.read, near, 4096):
            output += data
    assert await process.wait() == 0 and b"42 in /.paddock" in output, output.decode()


async def main() -> None:
    checks = [globals()[name] for name in sys.argv[2:]]
    failures = await asyncio.gather(*(check() for check in checks), return_exceptions=True)
    for check, failure in zip(checks, failures, strict=True):
        print(f"{check.__name__}: {'passed' if failure is None else 'FAILED'}")
        if failure:
            sys.excepthook(type(failure), failure, failure.__traceback__)
    sys.exit(any(failures))


if __name__ == "__main__":
    asyncio.run(main())
