"""Evaluates a scripted model in Inspect's own Docker sandboxes, and saves each sample's score and output."""

import json
from pathlib import Path

import inspect_ai
from inspect_ai.dataset import Sample
from inspect_ai.model import ModelOutput, ModelUsage, get_model
from inspect_ai.scorer import Score, accuracy, scorer
from inspect_ai.solver import generate, use_tools
from inspect_ai.tool import bash
from inspect_ai.util import sandbox

IMAGE = "python:3.12-bookworm"


def respond(messages, *_):
    """Runs the prompt as a command, keeps its output as the answer, and then stops."""
    if messages[-1].role == "user":
        output = ModelOutput.for_tool_call("mockllm", "bash", {"command": f"({messages[-1].text}) | tee /tmp/answer"})
    else:
        output = ModelOutput.from_content("mockllm", "done")
    output.usage = ModelUsage()  # Without this, the mock downloads a tokenizer.
    return output


@scorer(metrics=[accuracy()])
def answer_file():
    async def score(_, target):
        answer = await sandbox().read_file("/tmp/answer")
        compared = await sandbox().exec(["cmp", "-", "/tmp/answer"], input=target.text)
        return Score(value=int(compared.success), answer=answer)

    return score


# Inspect would use these files for every sample if they were in the working directory.
Path("task").mkdir()
Path("task/Dockerfile").write_text(f"FROM {IMAGE}\nWORKDIR /app\nRUN echo built >origin\n")
Path("task/compose.yaml").write_text(
    f"services:\n  default:\n    image: {IMAGE}\n    command: tail -f /dev/null\n    init: true\n    environment:\n      ORIGIN: compose\n"
)
samples = [
    Sample(id="default image", input="sort words", files={"words": "c\na\n"}, target="a\nc\n"),
    Sample(id="wrong", input="echo wrong", target="right\n"),
    Sample(
        id="Dockerfile",
        input="pwd; cat origin state",
        setup="#!/bin/bash\necho ready >state\n",
        target="/app\nbuilt\nready\n",
        sandbox=("docker", "task/Dockerfile"),
    ),
    Sample(id="Compose file", input="echo $ORIGIN", target="compose\n", sandbox=("docker", "task/compose.yaml")),
]
task = inspect_ai.Task(dataset=samples, solver=[use_tools(bash()), generate()], scorer=answer_file(), sandbox="docker")
(log,) = inspect_ai.eval(task, model=get_model("mockllm/model", custom_outputs=respond), display="plain")
assert log.status == "success", log.error

results = {}
for sample in log.samples:
    score = sample.scores["answer_file"]
    (tool_output,) = (message.text for message in sample.messages if message.role == "tool")
    results[sample.id] = {"score": score.value, "answer": score.answer, "tool": tool_output}
Path("results.json").write_text(json.dumps(results, indent=1))
