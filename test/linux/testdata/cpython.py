"""Runs the modules or single tests of CPython that the arguments name, and prints a line of JSON for each test."""

import faulthandler
import fcntl
import json
import os
import re
import resource
import sys
import tempfile
import termios
import unittest
from collections.abc import Iterator

from test import support

# Whether Linux has these protocols depends on the modules of the host's kernel.
OPTIONAL_PROTOCOLS = re.compile(r"test\.test_socket\.\w*(UDPLITE|SCTP|CAN|ISOTP|J1939|RDS|TIPC|VSOCK|QIPCRTR|Bluetooth|CryptoAPI)")
SECONDS_FOR_ONE_TEST = 300

# The tests print too, so their output goes to the standard error.
report = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)


class Reporter(unittest.TestResult):
    """Prints each result at once, so that a crash loses only the later ones."""

    def startTest(self, test: unittest.TestCase) -> None:
        for outcomes in (self.errors, self.failures, self.skipped):
            outcomes.clear()
        faulthandler.dump_traceback_later(SECONDS_FOR_ONE_TEST, exit=True)

    def stopTest(self, test: unittest.TestCase) -> None:
        problems = [text for _, text in self.errors + self.failures] + [f"skipped: {reason}" for _, reason in self.skipped]
        print(json.dumps({"name": test.id(), "result": problems[0] if problems else "passed"}), file=report, flush=True)


def single_tests(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from single_tests(test)
        else:
            yield test


# test_ioctl needs a controlling terminal, which only a new session can get.
if child := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
os.setsid()
fcntl.ioctl(os.openpty()[1], termios.TIOCSCTTY, 0)

# Some tests try every possible descriptor, which takes minutes with a sandbox's own limit.
resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 4096))

# This leaves out the tests that need the internet, or much time, memory or disk. test_socketserver uses only loopback.
support.use_resources = ["network"] if sys.argv[1].startswith("test.test_socketserver") else []
support.verbose = 0
os.chdir(tempfile.mkdtemp())
selected = single_tests(unittest.defaultTestLoader.loadTestsFromNames(sys.argv[1:]))
unittest.TestSuite(test for test in selected if not OPTIONAL_PROTOCOLS.match(test.id())).run(Reporter())
