// Docker through E2B's SDK, with its default user.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { test } from 'node:test'

const { Sandbox, Template } = createRequire(`${process.env.E2B_MODULES}/`)('e2b-next')
const patient = { timeoutMs: 1_200_000, requestTimeoutMs: 300_000 }

test('Compose runs, and a pause is refused until it is down', async (t) => {
  const sbx = await Sandbox.create('docker', patient)
  t.after(() => sbx.kill())
  await sbx.files.write('/tmp/docker.sh', readFileSync('docker.sh', 'utf8'), patient)
  const steps = (names) => sbx.commands.run(`[ "$(whoami)" = user ] && bash /tmp/docker.sh ${names}`, patient)
  await steps('pull build up')
  await assert.rejects(sbx.pause(patient), /containers with networks of their own/)
  await steps('services down')
  assert.equal(await sbx.pause(patient), true)
  await sbx.connect(patient)
  await steps('egress')
})

test('a template that starts from the starter has Docker', async (t) => {
  await Template.build(Template().fromTemplate('docker').setEnvs({ APP: '1' }), 'derived', { requestTimeoutMs: patient.requestTimeoutMs })
  const sbx = await Sandbox.create('derived', patient)
  t.after(() => sbx.kill())
  assert.equal((await sbx.commands.run('docker info --format {{.Driver}}', patient)).stdout, 'overlay2\n')
})
