// One sandbox's life, for each SDK and each way to connect.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Sandbox, create, e2b, patient, run, unique } from './support.mjs'

test('create, use, pause, resume and kill', async (t) => {
  const metadata = { test: unique() }
  const sbx = await create(t, { metadata, envs: { GREETING: 'hello' } })
  const returnedAt = Date.now()
  const id = sbx.sandboxId
  assert.equal(await run(sbx, 'echo $GREETING $(whoami) $PWD $(sudo whoami)'), 'hello user /home/user root')
  assert.equal((await sbx.files.write('note', 'kept')).path, '/home/user/note')

  const info = await sbx.getInfo()
  assert.deepEqual(
    [info.name, info.state, info.metadata, info.memoryMB, info.cpuCount, info.allowInternetAccess, info.lifecycle],
    ['base', 'running', metadata, 128, 1, true, { onTimeout: 'kill', autoResume: false }])
  const readyAt = info.endAt - patient.timeoutMs
  assert.ok(info.startedAt < readyAt && readyAt <= returnedAt, `started at ${+info.startedAt}, ready at ${readyAt}, returned at ${returnedAt}`)
  const listed = async (state) => (await Sandbox.list({ query: { metadata, state } }).nextItems()).map((s) => s.sandboxId)
  assert.deepEqual(await listed(), [id])

  assert.deepEqual([await sbx.pause(), await sbx.pause(), await sbx.isRunning()], [true, false, false])
  assert.deepEqual([await listed(['running']), await listed(['paused'])], [[], [id]])
  const resumed = await Sandbox.connect(id, patient)
  assert.equal(await resumed.files.read('note'), 'kept')
  assert.equal(await run(resumed, 'whoami'), 'user')

  assert.deepEqual([await Sandbox.kill(id), await Sandbox.kill(id), await sbx.isRunning()], [true, false, false])
  assert.deepEqual(await listed(), [])
  await assert.rejects(Sandbox.connect(id), e2b.SandboxNotFoundError)
  await assert.rejects(sbx.getInfo(), e2b.SandboxNotFoundError)
  await assert.rejects(run(sbx, 'true'), e2b.SandboxNotRunningError ?? e2b.SandboxNotFoundError)
  await assert.rejects(Sandbox.create({ apiKey: `e2b_${'0'.repeat(40)}` }), e2b.AuthenticationError)
})
