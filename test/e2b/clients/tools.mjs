// Programs that are built on the SDK. The CLI bundles an older one, which uses the first routes.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { Sandbox, e2b, load, patient, unique, until } from './support.mjs'

async function cli(...args) {
  const running = promisify(execFile)(process.execPath, [`${process.env.E2B_MODULES}/@e2b/cli/dist/index.js`, ...args])
  running.child.stdin.end()
  return (await running).stdout
}

test('@e2b/cli', async () => {
  assert.ok(JSON.parse(await cli('template', 'list', '--format', 'json')).some((t) => t.aliases.includes('base')))
  const [id] = (await cli('sandbox', 'create', 'base', '--detach', '--timeout', '1200')).match(/\bi[0-9a-f]{24}\b/)
  assert.equal(await cli('sandbox', 'exec', id, 'whoami'), 'user\n')
  assert.match(await cli('sandbox', 'list'), new RegExp(id))
  // The start command keeps the image's user and directory.
  await until('the log has the output', async () => (await cli('sandbox', 'logs', id)).includes('started by root in /'))
  await cli('sandbox', 'kill', id)
  await assert.rejects(Sandbox.getInfo(id), e2b.SandboxNotFoundError)
})

test('@computesdk/e2b', async () => {
  const compute = load('@computesdk/e2b').e2b({ timeout: patient.timeoutMs })
  const sandbox = await compute.sandbox.create()
  await sandbox.filesystem.writeFile('/home/user/note', 'hello')
  assert.equal((await sandbox.runCommand('cat note')).stdout, 'hello')
  assert.ok((await compute.sandbox.list()).some((s) => s.sandboxId === sandbox.sandboxId))
  await compute.sandbox.destroy(sandbox.sandboxId)
  assert.equal(await compute.sandbox.getById(sandbox.sandboxId), null)
})

test('@openai/agents-extensions', async () => {
  const { E2BSandboxClient } = load('@openai/agents-extensions/sandbox/e2b')
  const { Manifest } = load('@openai/agents/sandbox')
  const client = new E2BSandboxClient({ timeout: patient.timeoutMs / 1000, metadata: { test: unique() }, pauseOnExit: true })
  const session = await client.create({ manifest: new Manifest({ entries: { note: { type: 'file', content: 'from the manifest' } } }) })
  assert.match(await session.execCommand({ cmd: 'cat note; echo "written $((6 * 7))" >other' }), /from the manifest/)
  await session.close()
  assert.equal((await Sandbox.getInfo(session.state.sandboxId)).state, 'paused')
  const resumed = await client.resume(session.state)
  assert.match(await resumed.execCommand({ cmd: 'cat other' }), /written 42/)
  assert.equal(await Sandbox.kill(resumed.state.sandboxId), true)
})
