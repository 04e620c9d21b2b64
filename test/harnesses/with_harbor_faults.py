"""Injects a fault before each call that Harbor makes to the backend. Each trial must get the right score, or an error.

Its arguments are an image, and N and K: it tries every Nth combination of a call and a fault, beginning with the Kth.
"""

import asyncio
import sys
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from harbor_trials import run_trial, write_task
from paddock_sandbox import AsyncClient, PaddockError, harbor
from paddock_sandbox._evals import lease
from relay import Relay

CALLS = ["start", "exec", "upload_file", "download_file", "download_dir", "stop"]  # All other calls lead to these.
FAULTS = ["lost sandbox", "lost server", "long restart", "full disk", "killed process"]
SEPARATE = '[verifier]\nenvironment_mode = "separate"\n'


@dataclass
class Plan:
    fault: str = ""
    before: int = -1
    calls: list[str] = field(default_factory=list)
    relay: Relay = field(default_factory=Relay)


plans: dict[str, Plan] = {}


class Faulty(harbor.PaddockEnvironment):
    async def inject(self, call: str) -> None:
        plan = plans[self.trial_paths.trial_dir.name]
        if call == "start":
            self._client = lease.connect()
            await plan.relay.carry(self._client)
            self._client._http.retry_time = 2 if plan.fault == "lost server" else 120
        plan.calls.append(call)
        if len(plan.calls) - 1 != plan.before:
            return
        if plan.fault == "lost server":
            plan.relay.cut()
        elif plan.fault == "long restart":
            plan.relay.cut(seconds=12)  # Harbor gives its check of an artifact's kind ten seconds.
        elif self._lease:
            async with AsyncClient() as client:
                box = await client.get(self._lease.box.id)
                if plan.fault == "lost sandbox":
                    await box.delete()
                elif plan.fault == "full disk":
                    await box.run("cat /dev/zero >/filler", user="root")
                else:
                    with suppress(PaddockError):  # The kill may end the whole sandbox.
                        await box.run("kill $(cat /run/server.pid); dd if=/dev/zero of=/dev/null bs=600M count=1", user="root")


def intercept(call: str) -> None:
    async def method(self: Faulty, *args: object, **kwargs: object) -> object:
        await self.inject(call)
        return await getattr(harbor.PaddockEnvironment, call)(self, *args, **kwargs)

    setattr(Faulty, call, method)


async def attempt(task: Path, plan: Plan, room: asyncio.Semaphore) -> str:
    async with room:
        name = f"{task.name}-{len(plans)}"
        plans[name] = plan
        result = await run_trial(task, name, "__main__:Faulty")
        plan.relay.cut()
        if plan.fault == "lost server":  # The trial could not delete its sandbox, whose room the later ones need.
            async with AsyncClient() as client:
                for box in await client.sandboxes(labels={"harness": "harbor"}):
                    if box.info.labels["trial"].startswith(f"{name}__"):
                        await box.delete()
    rewards, error = result.verifier_result and result.verifier_result.rewards, result.exception_info
    if rewards == {"reward": 1} and not error:
        return "scored"
    if error and not error.policy.has_valid_reward and rewards in (None, {"reward": 1}) and plan.fault not in ("", "long restart"):
        return "error"
    found = error and f"{error.exception_type}: {error.exception_message}"
    print(f"WRONG: {name}, {plan.fault or 'no fault'} before call {plan.before} of {plan.calls}: rewards {rewards}, error {found}")
    return "wrong"


async def main(image: str, step: int, first: int) -> None:
    for call in CALLS:
        intercept(call)
    # The answer comes from a server of the entrypoint, and needs room on the disk. No script fails loudly without them.
    files = {
        "environment/Dockerfile": f'FROM {image}\nENTRYPOINT ["sh", "-c", "mkdir /app; sleep 1d & echo $! >/run/server.pid; wait; sleep 1d"]',
        "solution/solve.sh": "kill -0 $(cat /run/server.pid) && seq 100000 >/app/answer; true",
        "tests/test.sh": "seq 100000 | cmp - /app/answer; status=$?; rm -f /filler; echo $((status == 0)) >/logs/verifier/reward.txt",
    }
    artifacts = 'artifacts = ["/app/answer"]\n'
    verifier = {"tests/Dockerfile": f"FROM {image}\nCOPY test.sh /tests/"}
    tasks = [write_task("shared", artifacts, files), write_task("separate", artifacts + SEPARATE, files | verifier)]
    room, attempts = asyncio.Semaphore(12), []
    for task in tasks:
        control = Plan()
        assert await attempt(task, control, room) == "scored"
        print(task.name, control.calls)
        attempts += [(task, Plan(fault, call)) for call in range(len(control.calls)) for fault in FAULTS]
    outcomes = Counter(await asyncio.gather(*(attempt(task, plan, room) for task, plan in attempts[first % step :: step])))
    print(dict(outcomes))
    assert set(outcomes) == {"scored", "error"}


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
