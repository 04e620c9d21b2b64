"""Makes the same random calls on Docker and on Paddock, and reports the first differences of each sequence.

usage: compare.py REGISTRY DOCKER-HOST PADDOCK-HOST FIRST-SEED SEQUENCES DRIVER
"""

import sys
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from daemons import Daemon, entries, read_headers_exactly
from steps import NAMES, Step, Steps, python, summary

STEPS = 100
MAX_DIFFERENCES = 5  # Later ones are often only the consequences of the first.


def outcome(daemon: Daemon, step: Step) -> object:
    """Returns the result of a step, and the state in which it leaves its container."""
    result = step.run(daemon)
    if step.changes is None:
        return result
    daemon.settle(step.changes, step.ending)
    found = daemon.inspect(step.changes)
    return result, found and summary(found)


def final_files(name: str) -> Step:
    return python(f"get_archive({name!r}, '/work')", lambda d: entries(b"".join(d.api.get_archive(name, "/work")[0])))


def run_sequence(seed: int, registry: str, docker: Daemon, paddock: Daemon, counts: Counter[str], driver: str) -> bool:
    steps, history, differences = Steps(seed, registry, docker, shields=driver == "runsc"), [], []
    for daemon in (docker, paddock):
        daemon.remove_all()
        for image in steps.images:
            daemon.run_cli("pull", image).check_returncode()
    with ThreadPoolExecutor(1) as pool:
        for n in range(STEPS + len(NAMES)):
            step = steps.draw() if n < STEPS else final_files(NAMES[n - STEPS])
            history.append(f"{n}. {step.text}")
            counts[" ".join(step.text.replace("(", " ").split()[:2])] += 1
            pending = pool.submit(outcome, paddock, step)
            want = outcome(docker, step)
            try:
                got = pending.result()
            except Exception:
                got = traceback.format_exc()
            if want != got:
                differences.append(f"Step {n}: {step.text}\nDocker:  {want}\nPaddock: {got}")
            if len(differences) == MAX_DIFFERENCES:
                break
    if differences:
        print(f"The sequence with the seed {seed} differs:", *history, sep="\n  ")
        print(*differences, sep="\n\n", flush=True)
    return not differences


def main(registry: str, docker_host: str, paddock_host: str, first_seed: int, sequences: int, driver: str) -> None:
    read_headers_exactly(docker_host)
    docker, paddock = Daemon(docker_host), Daemon(paddock_host)
    counts: Counter[str] = Counter()
    equal = [run_sequence(seed, registry, docker, paddock, counts, driver) for seed in range(first_seed, first_seed + sequences)]
    for daemon in (docker, paddock):
        daemon.remove_all()
    print(f"{sum(equal)} of {sequences} sequences from the seed {first_seed} are equal. Their {counts.total()} steps: {dict(counts.most_common())}")
    sys.exit(0 if all(equal) else 1)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4]), int(sys.argv[5]), sys.argv[6])
