"""Checks that a failure of Paddock is no score in Inspect, even if the solver and the scorer catch it. The argument is the registry."""

import asyncio
import math
import sys
from contextlib import suppress

import inspect_ai
from inspect_ai.dataset import Sample
from inspect_ai.scorer import CORRECT, INCORRECT, Score, accuracy, scorer
from inspect_ai.solver import solver
from inspect_ai.util import ComposeConfig, ComposeService, SandboxEnvironmentSpec, sandbox
from paddock_sandbox.inspect import PaddockSandboxEnvironment
from relay import Relay


@solver
def careless():
    async def solve(state, _):
        sample = sandbox().as_type(PaddockSandboxEnvironment)._sample
        if state.sample_id == "lost":
            await sample.lease.box.delete()
        if state.sample_id.startswith("outage"):
            relay = Relay()
            await relay.carry(sample.client)
            relay.cut(seconds=8)
        with suppress(Exception):
            await sandbox().exec(["true"])
        if state.sample_id.endswith("timeout"):
            await asyncio.sleep(600)
        with suppress(Exception):
            await sandbox().write_file("/tmp/answer", "right")
        return state

    return solve


@scorer(metrics=[accuracy()])
def forgiving():
    async def score(state, target):
        with suppress(Exception):
            await sandbox().read_file("/tmp/answer")
            return Score(value=CORRECT)
        return Score(value=INCORRECT)

    return score


want = {"sound": CORRECT, "outage": CORRECT, "timeout": INCORRECT, "lost": None, "outage-and-timeout": None}
service = ComposeService(image=f"{sys.argv[1]}/redis:latest", mem_limit="256m")
spec = SandboxEnvironmentSpec("paddock", ComposeConfig(services={"default": service}))
task = inspect_ai.Task(dataset=[Sample(id=name, input="") for name in want], solver=careless(), scorer=forgiving(), sandbox=spec, time_limit=30)
(log,) = inspect_ai.eval(task, model="mockllm/model", display="plain", fail_on_error=False)
got = {sample.id: None if sample.error else sample.scores["forgiving"].value for sample in log.samples}
assert got == want, got
assert math.isclose(log.results.scores[0].metrics["accuracy"].value, 2 / 3), log.results
