"""Tries eight fixes of a function at once, each in a clone of one prepared sandbox, and keeps the best."""

from concurrent.futures import ThreadPoolExecutor

from paddock_sandbox import Client, CommandTimeoutError, Sandbox

SCORER = """
from solution import is_leap

years = {1900: False, 1999: False, 2000: True, 2022: False, 2024: True, 2100: False}
print(sum(is_leap(year) == expected for year, expected in years.items()))
"""

# A model would propose these.
CANDIDATES = [
    "False",
    "year % 2 == 0",
    "year % 4 == 0",
    "year % 4 == 0 and year % 100 != 0",
    "year % 400 == 0",
    "year % 4 == 0 and (year % 100 != 0 or year % 400 == 0)",
    "year % 4 = 0",
    "all(iter(lambda: True, False))",
]


def score(box: Sandbox, candidate: str) -> int:
    box.write("/tmp/task/solution.py", f"def is_leap(year):\n    return {candidate}\n")
    try:
        result = box.run(["python3", "/tmp/task/score.py"], timeout=10)
    except CommandTimeoutError:
        return 0
    return int(result.stdout) if result.exit_code == 0 else 0


with Client().create(
    "base", cpu=0.25, memory="256Mi", disk="256Mi", timeout=300
) as prepared:
    prepared.write("/tmp/task/score.py", SCORER)
    # The clones' block ends first, so after Ctrl-C the pool does not wait for their commands.
    with (
        ThreadPoolExecutor(len(CANDIDATES)) as pool,
        prepared.clone(len(CANDIDATES)) as clones,
    ):
        scores = list(pool.map(score, clones, CANDIDATES))
        winner = clones[scores.index(max(scores))]
        print(f"The scores are {scores}, and the best solution is:")
        print(winner.read("/tmp/task/solution.py").decode())
