"""E2B's Python code interpreter SDK against the template code-interpreter-v1."""

import asyncio
import base64
import json
import time
import unittest

from e2b import NotFoundException, SandboxException
from e2b_code_interpreter import AsyncSandbox, Sandbox

PATIENT = {"timeout": 1800, "request_timeout": 600}


def setUpModule():
    global sandbox
    sandbox = restored(envs={"FROM_CREATE": "created"})
    unittest.addModuleCleanup(sandbox.kill)


def is_restored(box):
    first_environment = box.run_code("print(open('/proc/self/environ').read())", **PATIENT).logs.stdout
    return f"HOSTNAME={box.sandbox_id}" not in "".join(first_environment)


def restored(**options):
    """Creates sandboxes until the host has its checkpoint."""
    for _ in range(30):
        box = Sandbox.create(**PATIENT | options)
        if is_restored(box):
            return box
        box.kill(request_timeout=600)
        time.sleep(2)
    raise AssertionError("no sandbox started from a checkpoint")


def attempt(code, **options):
    return sandbox.run_code(code, **PATIENT | options)


def run(code, **options):
    execution = attempt(code, **options)
    assert execution.error is None, execution.error
    return execution


def shell(command):
    return sandbox.commands.run(command, **PATIENT).stdout


def await_server():
    shell("until (: </dev/tcp/127.0.0.1/49999) 2>/dev/null; do sleep 0.5; done")


def is_png(result):
    return base64.b64decode(result.png).startswith(b"\x89PNG")


class Calls(unittest.TestCase):
    def test_default_contexts(self):
        self.assertEqual([c.language for c in sandbox.list_code_contexts()][:2], ["python", "javascript"])

    def test_async_client_with_a_context_in_root(self):
        async def main():
            client = await AsyncSandbox.connect(sandbox.sandbox_id, **PATIENT)
            context = await client.create_code_context(cwd="/root")
            lines = []
            code = "import os; os.mkdir('made'); print(os.environ['ONCE']); os.getcwd()"
            execution = await client.run_code(code, context=context, envs={"ONCE": "é"}, on_stdout=lines.append, **PATIENT)
            self.assertEqual((execution.text, "".join(map(str, lines))), ("/root", "é\n"))
            await client.restart_code_context(context)
            self.assertEqual((await client.run_code("os", context=context, **PATIENT)).error.name, "NameError")
            await client.remove_code_context(context)
            self.assertNotIn(context, await client.list_code_contexts())
            with self.assertRaises(NotFoundException):
                await client.run_code("1", context=context, **PATIENT)

        asyncio.run(main())

    def test_variables_are_restored_after_code_clears_its_names(self):
        run("%reset -f", envs={"FROM_CREATE": "once"})
        self.assertEqual(run("import os; os.environ['FROM_CREATE']").text, "created")

    def test_refusals(self):
        with self.assertRaisesRegex(SandboxException, "400.*'java' is not supported.*tpl starter code-interpreter-v1 --with r,java") as caught:
            attempt("1", language="java")
        self.assertNotIsInstance(caught.exception, NotFoundException)

    def test_formats(self):
        code = "import datetime, numpy; {'a': numpy.arange(2), 'n': numpy.int8(3), 'd': datetime.date(2024, 1, 2)}"
        self.assertEqual(run(code).results[0].json, {"a": [0, 1], "n": 3, "d": "2024-01-02"})
        results = run("from IPython.display import *; display(HTML('<b>'), Markdown('*'), Latex('x'), SVG('<svg/>'), Javascript('1'))").results
        self.assertEqual([r.formats()[1] for r in results], ["html", "markdown", "latex", "svg", "javascript"])
        self.assertIn("<table", run(r"import pandas; pandas.DataFrame({'binary': [b'\xff']})").results[0].html)

    def test_saved_images(self):
        run("import io, pathlib, PIL.Image; image = PIL.Image.new('RGB', (4, 4))")
        for code, count in {
            "for _ in range(30): image.save('a.png')": 20,
            "image.save(pathlib.Path('a.jpg'), quality=50)": 1,
            "image.save(io.BytesIO(), 'PNG')": 0,
            "image.show()": 1,
            "image": 1,
        }.items():
            self.assertEqual([is_png(r) for r in run(code).results], [True] * count, code)
        self.assertEqual(attempt("image.save('/missing/a.png')").error.name, "FileNotFoundError")

    def test_shown_image_is_a_result_even_if_a_viewer_is_installed(self):
        context = sandbox.create_code_context(request_timeout=600)
        self.addCleanup(sandbox.remove_code_context, context)
        shell("mkdir /tmp/viewers && for name in xdg-open display; do ln -s /usr/bin/true /tmp/viewers/$name; done")
        execution = run("import PIL.Image; PIL.Image.new('RGB', (4, 4)).show()", context=context, envs={"PATH": "/tmp/viewers"})
        self.assertEqual([is_png(r) for r in execution.results], [True])


class Copies(unittest.TestCase):
    SECRETS = """import ipykernel, multiprocessing, random, ssl, tempfile
session = get_ipython().kernel.session
print(random.random(), ssl.RAND_bytes(16).hex(), tempfile.mktemp(), multiprocessing.current_process().authkey.hex())
print(session.key.decode(), session.session, ipykernel.get_connection_info(unpack=True)["key"])"""

    def create(self, *template, **options):
        box = Sandbox.create(*template, **PATIENT | options)
        self.addCleanup(box.kill, request_timeout=600)
        return box

    def words(self, box, code, **options):
        execution = box.run_code(code, **PATIENT | options)
        self.assertIsNone(execution.error)
        return "".join(execution.logs.stdout).split()

    def test_sandboxes_of_one_checkpoint_have_their_own_secrets(self):
        seen, hashes = [], set()
        for options in ({"metadata": {"a": "b"}}, {"envs": {"OWN": "1"}, "allow_internet_access": False}):
            box = self.create(**options)
            key = json.loads(box.commands.run("cat /tmp/kernels-*/*/connection.json", **PATIENT).stdout)["key"]
            seen.append({*self.words(box, self.SECRETS), *(c.id for c in box.list_code_contexts())})
            self.assertIn(key, seen[-1], "the key was not renewed during the create")
            hashes.update(self.words(box, "print(hash('text'))"))
            variables = self.words(box, "import os; print(*map(os.getenv, ['HOSTNAME', 'OWN', 'FROM_CREATE']))")
            self.assertEqual(variables, [box.sandbox_id, "1" if "envs" in options else "None", "None"])
            box.kill(request_timeout=600)
        self.assertEqual(seen[0] & seen[1], set())
        self.assertEqual(len(hashes), 1, "the kernels are not copies of one")

    def test_variable_that_python_reads_at_its_start(self):
        self.assertIn("/mine", self.words(self.create(envs={"PYTHONPATH": "/mine"}), "import sys; print(*sys.path)"))

    def test_variables_outlast_a_shell(self):
        attempt("exit", language="bash")
        self.assertEqual(self.words(sandbox, "echo $FROM_CREATE", language="bash"), ["created"])

    def test_copy_of_a_used_kernel_keeps_its_seed_and_context(self):
        box = self.create()
        context = box.list_code_contexts()[0]
        self.words(box, "import random, ssl; random.seed(1); ssl.RAND_bytes(1)")
        snapshot = box.create_snapshot(request_timeout=600).snapshot_id
        self.addCleanup(Sandbox.delete_snapshot, snapshot, request_timeout=600)
        code = "print(random.random(), ssl.RAND_bytes(16).hex())"
        original = self.words(box, code)
        box.kill(request_timeout=600)
        copy = self.words(self.create(snapshot), code, context=context)
        self.assertEqual([a == b for a, b in zip(original, copy, strict=True)], [True, False])


class Charts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        run("import datetime, matplotlib.pyplot as plt, numpy as np, pandas as pd, seaborn as sns")
        run("plt.rcParams['figure.figsize'] = 2, 2")
        run("df = pd.DataFrame({'k': list('aabb'), 'h': list('pqpq'), 'x': [1, 1, 2, 2], 'v': [1, 2, 3, 4]})")

    def draw(self, code, kind):
        execution = run(code + "\nplt.show()")
        (result,) = execution.results
        self.assertTrue(is_png(result))
        self.assertEqual(result.chart.type, kind, code)
        self.assertEqual(json.loads(execution.to_json())["results"][0]["chart"]["type"], kind)
        return result.chart

    def check(self, kind, fields, cases):
        for code, want in cases.items():
            with self.subTest(code):
                self.assertEqual([tuple(getattr(e, field) for field in fields.split()) for e in self.draw(code, kind).elements], want)

    def test_axes(self):
        code = "plt.semilogy(['a', 'b'], [1, 100]); plt.title('T'); plt.xlabel('f(x)'); plt.ylabel('Speed (m/s)'); plt.savefig('a.png')"
        c = self.draw(code, "line")
        self.assertEqual((c.title, c.x_label, c.x_unit, c.y_label, c.y_unit), ("T", "f(x)", None, "Speed (m/s)", "m/s"))
        self.assertEqual((c.x_scale, c.x_ticks, c.x_tick_labels, c.y_scale), ("categorical", [0, 1], ["a", "b"], "log"))
        self.assertEqual(c.elements[0].points, [("a", 1), ("b", 100)])
        c = self.draw("plt.barh(['a'], [1]); plt.xlabel('Mass [kg]'); plt.ylabel('Part')", "bar")
        self.assertEqual((c.title, c.x_label, c.y_unit), (None, "Part", "kg"))

    def test_dates(self):
        for code, zone in {
            "plt.plot([datetime.date(2024, 1, 1), datetime.date(2024, 2, 1)], [1, 2])": "",
            "pd.Series([1, 2], pd.date_range('2024-01-01', periods=2, freq='MS')).plot()": "",
            "plt.plot(list(pd.to_datetime(['2024-01-01T00:00+02:00', '2024-02-01T00:00+02:00'])), [1, 2])": "+02:00",
        }.items():
            with self.subTest(code):
                c = self.draw(code, "line")
                self.assertEqual(c.elements[0].points, [("2024-01-01T00:00:00" + zone, 1), ("2024-02-01T00:00:00" + zone, 2)])
                self.assertEqual((c.x_scale, c.x_ticks[0][:7], len(c.x_ticks)), ("datetime", "2024-01", len(c.x_tick_labels)))

    def test_lines_and_scatters(self):
        hues = [("p", [(1, 1), (2, 3)]), ("q", [(1, 2), (2, 4)])]
        cases = {
            "plt.plot([1, np.nan, np.inf, 4]); plt.axhline(2)": [("Line 0", [(0, 1), (3, 4)])],
            "plt.errorbar([1, 2], [3, 3], 1, capsize=2, label='e')": [("e", [(1, 3), (2, 3)])],
            "sns.lineplot(df, x='x', y='v', hue='h')": hues,
        }
        self.check("line", "label points", cases)
        cases = {
            "plt.scatter([1, 2], [3, np.nan], c=[1, 2], label='s'); plt.colorbar()": [("s", [(1, 3)])],
            "sns.scatterplot(df, x='x', y='v', hue='h')": hues,
        }
        self.check("scatter", "label points", cases)

    def test_bars(self):
        grouped = [("a", "p", 1), ("b", "p", 3), ("a", "q", 2), ("b", "q", 4)]
        cases = {
            "plt.bar(['a', 'b', 'c'], [1, np.nan, -2], label='g')": [("a", "g", 1), ("c", "g", -2)],
            "plt.bar([2020, 2021], [5, 5], label=['r', 's'])": [("2020", "r", 5), ("2021", "s", 5)],
            "plt.bar(pd.to_datetime(['2024-01-03']), [5])": [("2024-01-03T00:00:00", "Group 0", 5)],
            "plt.hist([0, 1, 1, 4], 2, label='n')": [("0 to 2", "n", 3), ("2 to 4", "n", 1)],
            "plt.bar([0, 1], [1, 3], .4); plt.bar([.4, 1.4], [2, 4], .4); plt.xticks([.2, 1.2], ['a', 'b']); plt.legend(['p', 'q'])": grouped,
            "df.pivot(index='k', columns='h', values='v').plot.barh(stacked=True)": grouped,
            "sns.barplot(df, x='k', y='v', hue='h')": grouped,
            "sns.barplot(df, x='k', y='v', capsize=.1)": [("a", "Group 0", 1.5), ("b", "Group 0", 3.5)],
        }
        self.check("bar", "label group value", cases)

    def test_pie(self):
        self.check("pie", "label angle radius", {"plt.pie([1, 3], labels=['a', 'b'], shadow=True, radius=2)": [("a", 90, 2), ("b", 270, 2)]})

    def test_boxes(self):
        cases = {
            "plt.boxplot([[1, 2, 3, 4, 50], []], tick_labels=['a', 'empty'], notch=True)": [("a", 1, 2, 3, 4, 4, [50])],
            "sns.boxplot(df, y='k', x='v')": [("a", 1, 1.25, 1.5, 1.75, 2, []), ("b", 3, 3.25, 3.5, 3.75, 4, [])],
        }
        self.check("box_and_whisker", "label min first_quartile median third_quartile max outliers", cases)

    def test_superchart(self):
        c = self.draw("f, (a, b) = plt.subplots(2); f.suptitle('All'); a.bar([1, 2], [1, 2]); a.plot([1, 2]); b.imshow([[1]])", "superchart")
        self.assertEqual((c.title, [e.type for e in c.elements]), ("All", ["bar", "line", "unknown"]))

    def test_figures_without_readable_data_keep_their_image(self):
        cases = ["plt.polar([1, 2])", "sns.violinplot(df, x='k', y='v')", "plt.plot(np.zeros(200_001))", "plt.plot([1])[0].get_xydata = None"]
        self.check("unknown", "", {code: [] for code in cases})


class Modules(unittest.TestCase):
    def test_imports(self):
        shell("""mkdir -p node_modules/esm && echo 'export default await 5' >node_modules/esm/main.mjs
            echo '{"exports": {"import": "./main.mjs"}}' >node_modules/esm/package.json
            echo 'Object.assign(exports, {six: 6})' >local.js && echo '[7]' >data.json""")
        sandbox.files.write("/usr/local/lib/node_modules/everywhere/index.js", "module.exports = 8", user="root")
        sandbox.files.write(".local/lib/node_modules/own/index.js", "module.exports = 9")
        for language in ("js", "ts"):
            for code, want in [
                ("import path, { sep as slash } from 'node:path'\nimport * as os from 'os'\nimport 'fs'", None),
                ("path.join('a', 'b') + slash + os.platform()", "a/b/linux"),
                ("five + six\nimport five from 'esm'\nimport { six } from './local'", "11"),
                ("import path from 'everywhere'; path", "8"),
                ("require('own')", "9"),
                ("import data from './data.json' with { type: 'json' }; data[0]", "7"),
                ("export const get = async (name) => (await import(name)).default; export default function () {}; await get('esm')", "5"),
                ("get('esm')", "5"),
                ("`import a from b ${import.meta.dirname}` // import('c')", "import a from b /home/user"),
            ]:
                with self.subTest(code, language=language):
                    execution = run(code, language=language)
                    self.assertEqual((execution.text, execution.logs.stderr), (want, []))
            self.assertEqual(attempt("import fs from 'fs'; let = = 1", language=language).error.name, "SyntaxError")
        self.assertIn("no export named 'nope'", attempt("import { nope } from 'fs'", language="js").error.value)

    def test_package_installed_after_a_failed_import(self):
        shell("mkdir -p node_modules")
        cells = ["import late from 'late'; late", "require('late')"]
        for code in cells:
            self.assertIn("Cannot find module 'late'", attempt(code, language="js").error.value)
        shell("""mkdir node_modules/late && cd $_ && echo '{"main": "m.js"}' >package.json && echo 'module.exports = 9' >m.js""")
        self.assertEqual([run(code, language="js").text for code in cells], ["9", "9"])

    def test_typescript(self):
        run("import { PathLike } from 'fs'; enum E { A = 2 }; class Box<const T> { constructor(public v: T) {} }", language="typescript")
        code = "interface I { v: E }; const box: I = await Promise.resolve(new Box(E.A)); [box.v, process.env.ONCE!] satisfies unknown[]"
        self.assertEqual(run(code, language="ts", envs={"ONCE": "1"}).results[0].json, [2, "1"])


class Recovery(unittest.TestCase):
    def await_exit(self, pids):
        self.assertRegex(pids, r"^\d+(,\d+)*$")
        shell(f"ps -p $$ && while ps -o stat= -p {pids} | grep -qv Z; do sleep 0.2; done")

    def test_killed_kernel_leaves_no_process(self):
        pids = "".join(run("sleep 9999 & printf $!,$$", language="bash").logs.stdout)
        self.assertEqual(attempt("kill -9 $PPID; wait", language="bash").error.name, "KernelDied")
        self.await_exit(pids)

    def test_killed_server_restarts_and_leaves_no_process(self):
        pids = run('import os, subprocess; f\'{os.getppid()},{os.getpid()},{subprocess.Popen(["sleep", "9999"]).pid}\'').text
        shell("kill -9 " + pids.split(",")[0])
        self.await_exit(pids)
        await_server()
        self.assertEqual(run("import os; os.environ['FROM_CREATE']").text, "created")


if __name__ == "__main__":
    unittest.main()
