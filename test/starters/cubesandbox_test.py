"""CubeSandbox's Python SDK against the template code-interpreter-v1."""

import unittest

from cubesandbox import ApiError, Config, Sandbox


class Interpreter(unittest.TestCase):
    def test_run_code_needs_a_valid_key(self):
        with Sandbox.create("code-interpreter-v1", timeout=1800) as box:
            self.assertEqual(box.run_code("n = 6; print('set')").logs.stdout, ["set\n"])
            self.assertEqual(box.run_code("n * 7").text, "42")
            self.assertEqual(box.run_code("n / 0").error.name, "ZeroDivisionError")
            for key in None, "e2b_" + "0" * 40:
                with self.assertRaisesRegex(ApiError, "401"):
                    Sandbox({"sandboxID": box.sandbox_id}, Config(api_key=key)).run_code("n")


if __name__ == "__main__":
    unittest.main()
