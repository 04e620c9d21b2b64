"""E2B's Python code interpreter SDK against the starter with R and Java."""

import unittest

from e2b_code_interpreter import Sandbox
from interpreter_test import PATIENT, is_png, restored


def setUpModule():
    global sandbox
    sandbox = restored(envs={"FROM_CREATE": "created"})
    unittest.addModuleCleanup(sandbox.kill)


class Abandon(Exception):
    pass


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
