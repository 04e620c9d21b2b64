"""Runs a smolagents CodeAgent with a scripted model in its Docker executor, and saves what each step gave."""

import json
from pathlib import Path

from smolagents import ActionStep, ChatMessage, CodeAgent, MessageRole, Model

# The second step fails. The third needs the variable of the first, so the kernel must have lasted.
STEPS = ["numbers = [6, 7]\nprint(sum(numbers))", "print(numbers[2])", "final_answer(numbers[0] * numbers[1])"]


class ScriptedModel(Model):
    def __init__(self) -> None:
        super().__init__()
        self.steps = iter(STEPS)

    def generate(self, *_, **__) -> ChatMessage:
        return ChatMessage(role=MessageRole.ASSISTANT, content=f"<code>\n{next(self.steps)}\n</code>")


with CodeAgent(tools=[], model=ScriptedModel(), executor_type="docker") as agent:
    answer = agent.run("Multiply the numbers.")
    first, second, _ = (step for step in agent.memory.steps if isinstance(step, ActionStep))
results = {"printed": first.observations, "saw the error": "list index out of range" in str(second.error), "answer": answer}
Path("results.json").write_text(json.dumps(results, indent=1))
