"""Evaluates shell commands with Inspect AI on Paddock's backend. The arguments are the registry and the address of a web server."""

import sys
from pathlib import Path

import inspect_ai
from inspect_ai.dataset import Sample
from inspect_ai.scorer import match
from inspect_ai.solver import solver
from inspect_ai.util import ComposeBuild, ComposeConfig, ComposeService, SandboxEnvironmentSpec, sandbox

registry, outside = sys.argv[1:]
image = f"{registry}/redis:latest"


@solver
def run_input():
    async def solve(state, _):
        result = await sandbox(state.metadata.get("service")).exec(["bash", "-c", state.input_text], timeout=120)
        state.output.completion = result.stdout + result.stderr
        return state

    return solve


def reach(host, port):
    return f"if timeout 10 bash -c ': </dev/tcp/{host}/{port}' 2>/dev/null; then echo open; else echo closed; fi"


def file(name, text):
    Path(name).write_text(text)
    return "paddock", name


dockerfile = file("Dockerfile", f"FROM {image}\nWORKDIR /app\nRUN echo built >origin\nCOPY . /context\n")
Path(".env").write_text("MODEL_KEY=secret\n")
one = file(
    "one.compose.yaml",
    f"""services:
  shell:
    image: {image}
    x-default: true
    mem_limit: 0.5gb
    environment: ["WHO=${{SAMPLE_METADATA_WHO:-nobody}}", "PRICE=$$1"]
""",
)
several = file(
    "several.compose.yaml",
    f"""x-cache: &cache
  image: {image}
  command: [redis-server, --protected-mode, "no"]
  healthcheck: {{test: [CMD, redis-cli, ping], interval: 1s, timeout: 30s, retries: 120}}
services:
  default: {{image: {image}, command: sleep infinity, init: true, networks: [front], environment: {{WHO: "$SAMPLE_METADATA_WHO"}}}}
  near: {{<<: *cache, networks: [front]}}
  seed: {{image: {image}, command: "true", network_mode: none}}
  far: {{<<: *cache, networks: [back]}}
networks:
  front: {{internal: true}}
  back: {{ipam: {{config: [{{subnet: 172.29.0.0/24}}]}}}}
""",
)
in_code = SandboxEnvironmentSpec("paddock", ComposeConfig(services={"default": ComposeService(image=image, working_dir="/etc")}))
built_in_code = SandboxEnvironmentSpec("paddock", ComposeConfig(services={"default": ComposeService(build=ComposeBuild(context=str(Path.cwd())))}))
keys = "ls -A /context | grep -x -e Dockerfile -e .env -e logs"
walls = f"echo $WHO; {reach('near', 6379)}; {reach('172.29.0.2', 6379)}; {reach(outside, 80)}"
samples = [
    Sample(id="files", input="cat words origin", files={"words": "a\n"}, target="a\nbuilt\n"),
    Sample(id="setup", input="cat /tmp/ready", setup="#!/bin/bash\necho ready >/tmp/ready\n", target="ready\n"),
    Sample(id="keys", input=keys, target="Dockerfile\n"),
    Sample(id="keys-in-code", input=keys, target="Dockerfile\n", sandbox=built_in_code),
    Sample(id="offline", input=reach(outside, 80), target="closed\n"),
    Sample(id="online", input=reach(outside, 80), target="open\n", sandbox=one),
    Sample(id="metadata", input="echo $WHO $PRICE $PWD", metadata={"who": "sample"}, target="sample $1 /\n", sandbox=one),
    Sample(id="size", input="grep -o '524288 kB' /proc/meminfo; echo $WHO", target="524288 kB\nnobody\n", sandbox=one),
    Sample(id="in-code", input="pwd", target="/etc\n", sandbox=in_code),
    Sample(id="walls", input=walls, metadata={"who": "first"}, target="first\nopen\nclosed\nclosed\n", sandbox=several),
    Sample(
        id="service",
        input=f"cat /note; {reach('172.29.0.2', 6379)}; {reach(outside, 80)}",
        metadata={"who": "second", "service": "far"},
        files={"far:/note": "note\n"},
        target="note\nopen\nopen\n",
        sandbox=several,
    ),
]
task = inspect_ai.Task(dataset=samples, solver=run_input(), scorer=match(), sandbox=dockerfile)
(log,) = inspect_ai.eval(task, model="mockllm/model", display="plain", max_sandboxes=4, fail_on_error=False)
assert log.status == "success" and len(log.samples) == len(samples), log.error
wrong = {sample.id: sample.error or sample.output.completion for sample in log.samples if sample.output.completion != sample.target}
assert not wrong, wrong

(offline,) = (sample for sample in log.samples if sample.id == "offline")
start, end = (event.data for event in offline.events if event.event == "info" and event.source == "paddock")
assert any(end["sandbox_id"] in line and end["template_id"] in line for line in start["start"]), start
assert [(blocked["name"], blocked["port"]) for blocked in end["blocked_connections"]] == [(outside, 80)], end
