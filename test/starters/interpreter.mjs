// E2B's code interpreter SDK against the template code-interpreter-v1.
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { after, test } from 'node:test'

const { Sandbox, NotFoundError, TimeoutError } = createRequire(`${process.env.E2B_MODULES}/`)('@e2b/code-interpreter')
const patient = { timeoutMs: 1_200_000, requestTimeoutMs: 300_000 }

const sbx = await Sandbox.create({ ...patient, envs: { FROM_CREATE: 'created' } })
after(() => sbx.kill())

const attempt = (code, options) => sbx.runCode(code, { ...patient, ...options })
async function run(code, options) {
  const execution = await attempt(code, options)
  assert.equal(execution.error, undefined)
  return execution
}
const stdout = async (code, options) => (await run(code, options)).logs.stdout.join('')

test('state, output and errors', async () => {
  const first = await run('x = 20')
  const second = await run('import sys; print("é"); print("oops", file=sys.stderr); x + 1')
  assert.deepEqual([second.text, second.logs.stdout.join(''), second.logs.stderr.join('')], ['21', 'é\n', 'oops\n'])
  assert.equal(second.executionCount, first.executionCount + 1)
  assert.equal((await run('import os, getpass; getpass.getuser() + os.getcwd()')).text, 'user/home/user')
  assert.deepEqual((await run('{"a": [1, None]}')).results[0].json, { a: [1, null] })
  assert.equal((await run('[float("nan")]')).text, '[nan]')

  const { error } = await attempt('1 / 0')
  assert.deepEqual([error.name, error.value], ['ZeroDivisionError', 'division by zero'])
  assert.match(error.traceback, /1 \/ 0/)
  assert.equal((await attempt('input()')).error.name, 'StdinNotImplementedError')
})

test('tables and charts', async () => {
  const [table] = (await run('import pandas as pd; df = pd.DataFrame({"n": [1, 2], "v": [0.5, None]}); df')).results
  assert.deepEqual(table.data, { n: [1, 2], v: [0.5, null] })
  assert.match(table.html, /<table/)
  const [chart] = (await run('import matplotlib.pyplot as plt; plt.plot(df.n); plt.show()')).results
  assert.equal(Buffer.from(chart.png, 'base64').toString('latin1', 1, 4), 'PNG')
  assert.deepEqual([chart.chart.type, chart.chart.elements[0].points], ['line', [[0, 1], [1, 2]]])
})

test('bash', async () => {
  const bash = { language: 'bash' }
  await run('declare -a list=(a b); greet() { echo "hi $1"; }; cd /tmp', bash)
  assert.equal(await stdout('greet "${list[1]}"; pwd; cat', bash), 'hi b\n/tmp\n')
  const failed = await attempt('echo no >&2; (exit 3)', bash)
  assert.deepEqual([failed.error.value, failed.logs.stderr.join('')], ['3', 'no\n'])
  assert.equal((await attempt('if then', bash)).error.value, '2')
  assert.equal((await stdout('seq 100000', bash)).length, 588895)
})

test('JavaScript', async () => {
  const js = { language: 'js' }
  await run('const n = await Promise.resolve(2); const path = require("node:path")', js)
  const execution = await run('console.log(path.join("a", "b")); ({ n })', js)
  assert.deepEqual([execution.logs.stdout.join(''), execution.results[0].json], ['a/b\n', { n: 2 }])
  assert.equal((await run('const n = 3; n', js)).text, '3')
  const { error } = await attempt('throw new RangeError("far")', js)
  assert.deepEqual([error.name, error.value], ['RangeError', 'far'])
  assert.equal((await attempt('let let', js)).error.name, 'SyntaxError')
})

const languages = {
  python: {
    print: (name) => `import os; print(os.getenv("${name}", ""))`,
    keep: 'kept = 7', kept: 'print(kept)', hang: 'print("started", flush=True)\nwhile True: pass', exit: 'import os; os._exit(1)',
  },
  bash: { print: (name) => `echo "$${name}"`, keep: 'kept=7', kept: 'echo $kept', hang: 'echo started; while :; do sleep 1; done', exit: 'exit 1' },
  javascript: {
    print: (name) => `console.log(process.env.${name} ?? "")`,
    keep: 'let kept = 7', kept: 'console.log(kept)', hang: 'console.log("started"); for (;;);', exit: 'process.exit(1)',
  },
}
languages.typescript = { ...languages.javascript, keep: 'let kept: number = 7', hang: `import 'fs'; ${languages.javascript.hang}` }

for (const [language, code] of Object.entries(languages)) {
  test(`${language}: variables last for one execution`, async () => {
    const value = `it's "$HOME" \\ é\n`
    assert.equal(await stdout(code.print('FROM_CREATE'), { language, envs: { FROM_CREATE: value, ONCE: '1' } }), `${value}\n`)
    assert.equal(await stdout(code.print('FROM_CREATE'), { language }), 'created\n')
    assert.equal(await stdout(code.print('ONCE'), { language }), '\n')
  })

  test(`${language}: a timeout interrupts the code and keeps the state`, async () => {
    await run(code.keep, { language })
    let started = false
    for (let timeoutMs = 500; !started; timeoutMs *= 2) {
      await assert.rejects(attempt(code.hang, { language, timeoutMs, onStdout: () => (started = true) }), TimeoutError)
    }
    assert.equal(await stdout(code.kept, { language }), '7\n')
  })

  test(`${language}: a kernel that exits is replaced`, async () => {
    assert.equal((await attempt(code.exit, { language })).error.name, 'KernelDied')
    assert.equal(await stdout(code.print('FROM_CREATE'), { language }), 'created\n')
  })
}

test('contexts', async () => {
  const context = await sbx.createCodeContext({ ...patient, cwd: '/tmp' })
  assert.deepEqual((await sbx.listCodeContexts()).at(-1), { id: context.id, language: 'python', cwd: '/tmp' })
  assert.equal((await run('import os; own = os.getcwd(); own', { context })).text, '/tmp')
  assert.equal((await attempt('own')).error.name, 'NameError')

  let restart
  const running = await attempt('print(1, flush=True); import time; time.sleep(9999)', {
    context, onStdout: () => void (restart ??= sbx.restartCodeContext(context)),
  })
  await restart
  assert.equal(running.error.name, 'KernelDied')
  assert.equal((await attempt('own', { context })).error.name, 'NameError')

  await sbx.removeCodeContext(context)
  await assert.rejects(attempt('1', { context }), NotFoundError)
})

test('bad requests', async () => {
  await assert.rejects(attempt('1', { language: 'cobol' }), /400.*not supported/)
  await assert.rejects(attempt('1', { language: 'cobol' }), /SandboxError: 400 Language 'cobol'/) // before 2.9, the SDK shows only the status line
  await assert.rejects(attempt('1', { envs: { 'A; B': '' } }), /400.*env_vars/)
  await assert.rejects(sbx.createCodeContext({ ...patient, cwd: '/missing' }), /400.*not a directory/)
  const headers = { 'E2b-Sandbox-Id': sbx.sandboxId, 'E2b-Sandbox-Port': '49999' }
  const response = await fetch(`${sbx.jupyterUrl}/execute`, { method: 'POST', headers, body: '{"code": "1"}' })
  assert.deepEqual([response.status, /X-Access-Token/.test(await response.text())], [401, true])
})

test('a sandbox from a snapshot has the state of its source and its own variables', async (t) => {
  await run('inherited = "state "')
  const { snapshotId } = await sbx.createSnapshot(patient)
  const copy = await Sandbox.create(snapshotId, { ...patient, envs: { FROM_CREATE: 'copied' } })
  t.after(() => copy.kill())
  assert.equal((await copy.runCode('import os; inherited + os.environ["FROM_CREATE"]', patient)).text, 'state copied')
})

test('state survives a pause', async () => {
  await run('before = 5')
  await sbx.pause(patient)
  await sbx.connect(patient)
  assert.equal((await run('before')).text, '5')
})
