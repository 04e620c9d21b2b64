"""Analyzes a CSV file with code that runs in a sandbox, as you would run the code that a model has written.

usage: python analyze_csv.py FILE
"""

import json
import sys

from paddock_sandbox import Client

ANALYSIS = """
import csv, json, statistics

with open("input.csv", newline="", encoding="utf-8-sig") as file:
    rows = list(csv.DictReader(file))
means = {}
for column in rows[0]:
    try:
        means[column] = statistics.fmean(float(row[column]) for row in rows if row[column])
    except ValueError:
        print(f"The column {column} is not numeric.")
with open("results/summary.json", "w") as file:
    json.dump({"rows": len(rows), "means": means}, file)
"""

if len(sys.argv) != 2:
    sys.exit(__doc__)

with Client().create("base", timeout=300) as box:
    box.upload(sys.argv[1], "/tmp/job/input.csv")
    box.mkdir("/tmp/job/results")
    box.run(
        ["python3", "-"],
        stdin=ANALYSIS,
        cwd="/tmp/job",
        on_line=print,
        timeout=60,
        check=True,
    )
    summary = json.loads(box.read("/tmp/job/results/summary.json", max_size=1_000_000))

print(f"The file has {summary['rows']} rows.")
for column, mean in summary["means"].items():
    print(f"The mean of {column} is {mean:.2f}.")
