"""Prints the median milliseconds of a large matrix product, and of a thousand launches of a tiny kernel."""

import statistics
import time

import torch


def median(work, rounds):
    times = []
    for _ in range(rounds):
        began = time.perf_counter()
        work()
        torch.cuda.synchronize()
        times.append(time.perf_counter() - began)
    return statistics.median(times) * 1000


def launch():
    for _ in range(1000):
        small.add_(1)


torch.manual_seed(1)
large = torch.randn(8192, 8192, device="cuda", dtype=torch.bfloat16)
small = torch.zeros(64, device="cuda")
print(median(lambda: large @ large, 201), median(launch, 101))
