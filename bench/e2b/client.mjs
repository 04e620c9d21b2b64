// Runs one measurement of bench/e2b and prints its result as JSON. usage: create|paired|burst|list N
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { setTimeout } from 'node:timers/promises'

const { Sandbox } = createRequire(`${process.env.E2B_MODULES}/`)('e2b-next')
const [measurement, n] = [process.argv[1], Number(process.argv[2])]
const warmups = 5

async function timed(action) {
  const start = process.hrtime.bigint()
  const result = await action()
  return [Number(process.hrtime.bigint() - start), result]
}

async function viaSDK(options) {
  const sandbox = await Sandbox.create(options)
  assert.equal((await sandbox.commands.run('echo ok')).stdout, 'ok\n')
  return sandbox.sandboxId
}

async function post(path, body) {
  const response = await fetch(process.env.MASTER_URL + path, {
    method: 'POST', headers: { 'X-API-KEY': process.env.E2B_API_KEY, 'Content-Type': 'application/json' }, body: JSON.stringify(body),
  })
  const text = await response.text()
  assert.ok(response.ok, text)
  return text
}

// viaNative asks for the same sandbox and the same command as viaSDK.
async function viaNative() {
  const { sandbox_id } = JSON.parse(await post('/cube/sandbox', { template_id: 'base', timeout: 300, cube_network_config: { allowInternetAccess: true } }))
  const events = await post('/cube/sandbox/exec', { sandbox_id, command: ['/bin/bash', '-l', '-c', 'echo ok'], user: 'user' })
  assert.ok(events.includes(btoa('ok\n')), events)
  return sandbox_id
}

const measurements = {
  async create() {
    const took = { sdk: [], native: [] }
    for (let i = -warmups; i < n; i++) {
      for (const [name, create] of [['sdk', viaSDK], ['native', viaNative]]) {
        await setTimeout(500) // the host refills its warm pool
        const [duration, id] = await timed(create)
        if (i >= 0) took[name].push(duration)
        await Sandbox.kill(id)
      }
    }
    return took
  },

  // SERVERS has the variables of two installations, which take turns in the order ABBA.
  async paired() {
    const servers = JSON.parse(process.env.SERVERS).map((v) => ({ apiKey: v.E2B_API_KEY, apiUrl: v.E2B_API_URL, sandboxUrl: v.E2B_SANDBOX_URL }))
    const inTurns = async (rounds, sample) => {
      const took = [[], []]
      for (let turn = 0; turn < 2 * (warmups + rounds); turn++) {
        const i = (turn + (turn >> 1)) % 2
        took[i].push(await sample(i))
      }
      return took.map((list) => list.slice(warmups))
    }
    const standing = await Promise.all(servers.map((options) => Sandbox.create(options)))
    const command = await inTurns(10 * n, async (i) => (await timed(() => standing[i].commands.run('echo ok')))[0])
    const create = await inTurns(n, async (i) => {
      await setTimeout(500) // the host refills its warm pool
      const [duration, id] = await timed(() => viaSDK(servers[i]))
      await Sandbox.kill(id, servers[i])
      return duration
    })
    await Promise.all(standing.map((sandbox) => sandbox.kill()))
    return { command, create }
  },

  // The sandboxes stay, so that the caller can count them.
  async burst() {
    const [took, results] = await timed(() => Promise.allSettled(Array.from({ length: n }, (_, i) => viaSDK({ metadata: { request: `${i}` } }))))
    const errors = results.filter((r) => r.status === 'rejected').map((r) => String(r.reason))
    for (const error of errors.slice(0, 3)) console.error(error)
    return { took, failed: errors.length }
  },

  async list() {
    const took = []
    for (let i = -warmups; i < n; i++) {
      const [duration, page] = await timed(() => Sandbox.list().nextItems())
      assert.equal(page.length, 100)
      if (i >= 0) took.push(duration)
    }
    return took
  },
}

console.log(JSON.stringify(await measurements[measurement]()))
