"""E2B's Python code interpreter SDK against the starter with R and Java."""

import time
import unittest

from e2b_code_interpreter import Sandbox
from interpreter_test import PATIENT, is_png, restored

# More than the connections to a client hold, and more messages than ZeroMQ queues.
FLOOD_BYTES, FLOOD_LINES = 24 << 20, 3000


def setUpModule():
    global sandbox
    sandbox = restored(envs={"FROM_CREATE": "created"})
    unittest.addModuleCleanup(sandbox.kill)


class Abandon(Exception):
    pass


class Python(unittest.TestCase):
    def cell(self, code, **options):
        execution = sandbox.run_code(code, **PATIENT | options)
        self.assertIsNone(execution.error)
        return execution

    def test_shown_image(self):
        """R depends on xdg-open, which Pillow would prefer."""
        execution = self.cell("import PIL.Image; PIL.Image.new('RGB', (4, 4)).show()")
        self.assertEqual([is_png(r) for r in execution.results], [True])

    def test_slow_client_gets_everything(self):
        code = f"print('started', flush=True); print('x' * {FLOOD_BYTES}, flush=True)\nfor i in range({FLOOD_LINES}): print(i, flush=True)\n42"
        pauses = [7]  # longer than the server's keepalive interval
        execution = self.cell(code, on_stdout=lambda _: pauses and time.sleep(pauses.pop()))
        self.assertEqual(("".join(execution.logs.stdout).count("\n"), execution.text), (FLOOD_LINES + 2, "42"))

    def test_result_that_lags_behind_the_reply(self):
        context = sandbox.create_code_context(request_timeout=600)
        self.addCleanup(sandbox.remove_code_context, context)
        code = """import sys, time
sys.stdout.flush_timeout = sys.stderr.flush_timeout = 0
get_ipython().kernel.iopub_thread.schedule(lambda: time.sleep(7))
42"""
        self.assertEqual(self.cell(code, context=context).text, "42")

    def test_thread_keeps_writing_between_cells(self):
        self.cell(f"""import os, threading, time
def write():
    while not os.path.exists('/tmp/go'): time.sleep(0.1)
    for i in range({FLOOD_LINES}): print(i, flush=True)
    os.mkdir('/tmp/written')
threading.Thread(target=write).start()""")
        sandbox.commands.run("touch /tmp/go; until [ -e /tmp/written ]; do sleep 0.1; done", **PATIENT)
        self.assertEqual(self.cell("42").text, "42")


class Shared:
    """What both languages do as Python does. The subclasses have the code."""

    def attempt(self, code, **options):
        return sandbox.run_code(code, **PATIENT | ({} if "context" in options else {"language": self.language}) | options)

    def cell(self, code, **options):
        execution = self.attempt(code, **options)
        self.assertIsNone(execution.error)
        return execution

    def output(self, code, **options):
        return "".join(self.cell(code, **options).logs.stdout)

    def abandon(self, code, **options):
        def leave(_):
            raise Abandon

        self.assertRaises(Abandon, self.attempt, code, on_stdout=leave, **options)

    def test_variables(self):
        odd = "é😀 \"'\\u000a $x\n%maven " + "long" * 20000
        self.assertEqual(self.output(self.print_variable % "ONCE", envs={"ONCE": odd, "FROM_CREATE": ""}), odd)
        self.assertEqual(self.output(self.shell % "echo $ONCE $FROM_CREATE", envs={"ONCE": "1"}), "1 created\n")
        self.assertIsNotNone(self.attempt("missing_name", envs={"ONCE": "2"}).error)
        self.assertEqual(self.output(self.shell % "echo ${ONCE-unset}"), "unset\n")
        self.assertEqual(self.output(self.print_variable % "FROM_CREATE"), "created")

    def test_large_output_of_a_child_is_complete(self):
        self.assertEqual(self.output(self.shell % "seq 1000000").count("\n"), 1000000)

    def test_stalled_server_gets_everything(self):
        stall = """server=$(pgrep -f '^python3 /opt/interpreter/server.py') && kill -STOP $server && touch /tmp/stalled
            until [ -s /tmp/progress ] && [ "$size" = "$(wc -c </tmp/progress)" ]; do size=$(cat /tmp/progress | wc -c); sleep 3; done
            kill -CONT $server"""
        sandbox.commands.run("rm -f /tmp/stalled /tmp/progress", **PATIENT)
        stalls = [stall]
        execution = self.cell(self.flood % FLOOD_LINES, on_stdout=lambda _: stalls and sandbox.commands.run(stalls.pop(), **PATIENT))
        self.assertEqual(("".join(execution.logs.stdout).count("\n"), execution.text), (FLOOD_LINES + 1, self.doubled))

    def test_interrupted_output_does_not_reach_the_next_cell(self):
        self.cell(self.define)
        self.abandon(self.endless_output)
        self.assertEqual(self.cell("x * 2").text, self.doubled)
        self.assertEqual(self.output(self.print_variable % "FROM_CREATE"), "created")

    def test_child_keeps_writing_between_cells(self):
        go, done = f"/tmp/{self.language}-go", f"/tmp/{self.language}-done"
        self.cell(self.shell % f"(until [ -e {go} ]; do sleep 0.1; done; seq 1000000; touch {done}) & true")
        sandbox.commands.run(f"touch {go}; until [ -e {done} ]; do sleep 0.1; done", **PATIENT)
        text = self.output(self.define)
        self.assertIn("bytes of earlier output were dropped", text[:100])
        self.assertEqual(text[-9:], "\n1000000\n")

    def test_context(self):
        self.cell(self.define)
        context = sandbox.create_code_context(cwd="/tmp", language=self.language.upper(), request_timeout=600)
        self.addCleanup(sandbox.remove_code_context, context)
        first = self.attempt("x", context=context)
        self.assertEqual((context.language, first.execution_count, first.error is None), (self.language, 1, False))
        self.assertEqual(self.output(self.shell % "pwd", context=context), "/tmp\n")
        self.assertEqual(self.attempt(self.die, context=context).error.name, "KernelDied")

    def test_state_survives_an_interrupt_and_a_copy(self):
        self.cell(self.define)
        self.abandon(self.wait)
        self.assertEqual(self.cell("x * 2").text, self.doubled)
        copy = Sandbox.create(sandbox.create_snapshot(request_timeout=600).snapshot_id, **PATIENT)
        self.addCleanup(copy.kill, request_timeout=600)
        self.assertEqual(copy.run_code("x * 2", language=self.language, **PATIENT).text, self.doubled)

    def test_json_and_image(self):
        self.assertEqual(self.cell(self.json).results[0].json, {"a": [1.234567, None, "é"]})
        self.assertTrue(is_png(self.cell(self.image).results[0]))


class R(Shared, unittest.TestCase):
    language = "r"
    define, doubled = "x <- 21", "[1] 42"
    print_variable = 'cat(Sys.getenv("%s"))'
    shell = 'system("%s")'
    wait = 'cat("started\\n"); flush.console(); repeat Sys.sleep(1)'
    die = "tools::pskill(Sys.getpid(), 9)"
    json = 'list(a = list(1.234567, NULL, "é"))'
    image = "plot(1:3)"
    flood = """cat("started\\n"); flush.console(); while (!file.exists("/tmp/stalled")) Sys.sleep(0.1)
for (i in 1:%d) { cat(i, "\\n"); flush.console(); cat(i, file = "/tmp/progress", append = TRUE) }
42"""
    endless_output = 'repeat { cat(strrep("x", 1000), "\\n"); flush.console() }'

    def test_only_the_last_value_is_the_main_result(self):
        first, last = self.cell("1; data.frame(a = 2, b = NA)").results
        self.assertEqual((first.is_main_result, last.is_main_result, last.data), (False, True, {"a": [2], "b": [None]}))
        self.assertIn("<table", last.html)
        self.assertIsNone(self.cell("1; y <- 2").text)

    def test_errors(self):
        for code, message in {'stop("boom")': "boom", "1 +* 2": "unexpected", "readline()": "cannot read input"}.items():
            self.assertIn(message, self.attempt(code).error.value)


class Java(Shared, unittest.TestCase):
    language = "java"
    define, doubled = "int x = 21;", "42"
    print_variable = 'System.out.print(System.getenv("%s"))'
    shell = 'new ProcessBuilder("sh", "-c", "%s").inheritIO().start().waitFor()'
    wait = 'System.out.println("started"); Thread.sleep(Long.MAX_VALUE)'
    die = "System.exit(1)"
    json = 'Map.of("a", Arrays.asList(1.234567, null, "é"))'
    image = 'var image = new java.awt.image.BufferedImage(30, 30, 1); image.getGraphics().drawString("a", 5, 20); image'
    flood = """System.out.println("started"); while (!new java.io.File("/tmp/stalled").exists()) Thread.sleep(100);
var progress = new java.io.FileOutputStream("/tmp/progress");
for (int i = 0; i < %d; i++) { System.out.println("x".repeat(10000)); progress.write(i); }
42"""
    endless_output = 'while (true) { System.out.println("x".repeat(1000)); Thread.sleep(0); }'

    def test_errors(self):
        error = self.attempt("1 / 0").error
        self.assertEqual((error.name, error.value), ("ArithmeticException", "/ by zero"))
        self.assertEqual(self.attempt("new Object() { public String toString() { return toString(); } }").error.name, "StackOverflowError")
        self.assertIn("incompatible types", self.attempt('int y = "a";').error.value)

    def test_variables_are_properties_too(self):
        self.assertEqual(self.cell('System.getProperty("FROM_CREATE") + System.getProperty("ONCE")', envs={"ONCE": "1"}).text, "created1")

    def test_loop_that_ignores_an_interrupt_is_killed(self):
        self.cell(self.define)
        self.abandon('{ System.out.println("started"); while (x > 0) {} }')
        self.assertIn("cannot find symbol", self.attempt("x").error.value)


if __name__ == "__main__":
    unittest.main()
